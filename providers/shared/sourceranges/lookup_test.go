package sourceranges

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
)

func TestParseAnswer_AcceptsOnePublicIPv4Address(t *testing.T) {
	for body, want := range map[string]string{
		"203.0.113.7":                      "203.0.113.7",
		" 203.0.113.7\r\n":                 "203.0.113.7",
		`{"ip":"203.0.113.7","asn":64496}`: "203.0.113.7",
		"::ffff:203.0.113.7":               "203.0.113.7",
		"100.63.255.255":                   "100.63.255.255",
		"100.128.0.0":                      "100.128.0.0",
		"172.32.0.1":                       "172.32.0.1",
		"223.255.255.255":                  "223.255.255.255",
	} {
		address, err := parseAnswer([]byte(body))
		require.NoError(t, err, body)
		require.Equal(t, want, address.String())
	}
}

func TestParseAnswer_RejectsImplausibleAnswers(t *testing.T) {
	for want, bodies := range map[string][]string{
		"not one IP address": {
			"", "null", "{}", `{"ip":7}`, `{"ip":["203.0.113.7"]}`, "<html>203.0.113.7</html>", "0.0.0.0/0",
			"203.0.113.7/32", "203.0.113.7:443", "203.0.113.7, 198.51.100.1", "203.0.113.7\n198.51.100.1", "203.0.113",
			"203.0.113.007", "3405803783", "203.0.113.7" + strings.Repeat(" ", maxAnswerBytes),
		},
		"IPv6": {"2001:db8::1", "::", "fe80::1%eth0"},
		"not a public address": {
			"0.0.0.0", "0.1.2.3", "10.1.2.3", "100.64.0.1", "100.127.255.255", "127.0.0.1", "169.254.1.1", "172.16.0.1",
			"172.31.255.255", "192.0.0.8", "192.88.99.1", "192.168.1.1", "198.19.0.1", "224.0.0.1", "240.0.0.1",
			"255.255.255.255", "::ffff:10.0.0.1",
		},
	} {
		for _, body := range bodies {
			_, err := parseAnswer([]byte(body))
			require.ErrorContains(t, err, want, body)
		}
	}
}

func serveTarget(t *testing.T, handler http.HandlerFunc) (hostPort string, roots *x509.CertPool) {
	t.Helper()
	server := httptest.NewTLSServer(handler)
	t.Cleanup(server.Close)
	roots = x509.NewCertPool()
	roots.AddCert(server.Certificate())
	return server.Listener.Addr().String(), roots
}

func answer(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "203.0.113.7\n") }

func TestLookup_TrustsOnlyAVerifiedTarget(t *testing.T) {
	target, roots := serveTarget(t, answer)
	address, err := Lookup(t.Context(), target, roots)
	require.NoError(t, err)
	require.Equal(t, "203.0.113.7", address.String())

	_, err = Lookup(t.Context(), target, x509.NewCertPool())
	require.ErrorContains(t, err, "health.target "+target+": tls: failed to verify certificate")
}

func TestLookup_IgnoresTheEnvironmentsProxy(t *testing.T) {
	target, roots := serveTarget(t, answer)
	t.Setenv("HTTPS_PROXY", "http://127.0.0.1:1")
	t.Setenv("NO_PROXY", "none.invalid")
	// Go never proxies 127.0.0.1. It would proxy 0.0.0.0, which reaches the same server.
	_, err := Lookup(t.Context(), strings.Replace(target, "127.0.0.1", "0.0.0.0", 1), roots)
	require.ErrorContains(t, err, "certificate is valid for 127.0.0.1")
}

func TestLookup_UsesOnlyIPv4(t *testing.T) {
	_, err := Lookup(t.Context(), "[::1]:1", nil)
	require.ErrorContains(t, err, "no suitable address")
}

func TestLookup_RejectsFailedResponses(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"status 503": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "203.0.113.7", http.StatusServiceUnavailable)
		},
		"status 302": func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/" {
				http.Redirect(w, r, "/elsewhere", http.StatusFound)
			}
			answer(w, r)
		},
		"incomplete": func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "12")
			_, _ = io.WriteString(w, "203.0.113.7")
		},
		"not one IP address": func(w http.ResponseWriter, _ *http.Request) {
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, "203.0.113.7\n")
			}
		},
	} {
		t.Run(want, func(t *testing.T) {
			target, roots := serveTarget(t, handler)
			_, err := Lookup(t.Context(), target, roots)
			require.ErrorContains(t, err, want)
		})
	}
}

func TestLookup_ReturnsWhenCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	target, roots := serveTarget(t, func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
		panic(http.ErrAbortHandler) // returning would send an empty 200, which the closing client can still read
	})
	_, err := Lookup(ctx, target, roots)
	require.ErrorIs(t, err, context.Canceled)
}

func TestLookup_NamesTheFaultOfThisMachine(t *testing.T) {
	target, _ := serveTarget(t, answer)
	_, err := Lookup(t.Context(), target, x509.NewCertPool())
	require.ErrorIs(t, err, localhost.ErrNoAuthorities)

	const closed = "0.0.0.0:1" // this machine, but not exempt from a proxy
	for _, proxy := range []string{"", "http://ann:plum@127.0.0.1:1"} {
		t.Setenv("HTTPS_PROXY", proxy)
		t.Setenv("https_proxy", proxy)
		t.Setenv("NO_PROXY", "none.invalid")
		_, err = Lookup(t.Context(), closed, nil)
		require.Equal(t, proxy != "", errors.Is(err, localhost.ErrNeedsDirect))
		require.NotContains(t, err.Error(), "plum")
	}
}
