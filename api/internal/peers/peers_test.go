package peers_test

import (
	"context"
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/peers"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

func serve(t *testing.T, h http.Handler, config *tls.Config) (address string) {
	t.Helper()
	server := httptest.NewUnstartedServer(h)
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	if config != nil {
		server.TLS = config
		server.StartTLS()
	} else {
		server.Start()
	}
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func respond(status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

func problem(status int, kind, detail string) http.HandlerFunc {
	return respond(status, `{"type": "urn:egressfleet:problem:`+kind+`", "detail": "`+detail+`"}`)
}

// counter responds with the number of requests so far.
func counter(n *atomic.Int64) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, n.Add(1)) }
}

func clientOf(entries ...string) *peers.Client {
	return &peers.Client{List: peerlist.List{Entries: entries}, OwnID: "own"}
}

func TestPost_ReachesEachOtherGatewayOnce(t *testing.T) {
	t.Parallel()
	var own, twice atomic.Int64
	first := serve(t, peers.Greet("twice", counter(&twice)), nil)
	second := serve(t, peers.Greet("twice", counter(&twice)), nil)
	c := clientOf(serve(t, peers.Greet("own", counter(&own)), nil), first, second)
	require.Equal(t, []peers.Answer[int]{{Name: first, ID: "twice", Value: 1}}, peers.Post[int](t.Context(), c, "/", nil))
	require.EqualValues(t, 1, twice.Load())
	require.Zero(t, own.Load())
	require.Empty(t, peers.Get[int](t.Context(), nil, "/"))
}

func TestGet_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	var redirected atomic.Int64
	elsewhere := "http://" + serve(t, counter(&redirected), nil)
	gateway := func(h http.Handler) http.Handler { return peers.Greet("a", h) }
	for want, handler := range map[string]http.Handler{
		"no answer within 2s": gateway(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			<-r.Context().Done()
		})),
		"status 307: its answer is not that of": gateway(http.RedirectHandler(elsewhere, http.StatusTemporaryRedirect)),
		"status 200: its answer is not that of": respond(http.StatusOK, "1"),
		"check the port in gateway.peers":       gateway(respond(http.StatusOK, "<html>")),
		"larger than 8 MiB":                     gateway(respond(http.StatusOK, strings.Repeat(" ", 8<<20)+"1")),
		"it runs an older release":              problem(http.StatusNotFound, "no-such-route", ""),
		"cannot answer this; upgrade it":        gateway(problem(http.StatusBadRequest, "unknown-field", "")),
		"the same api.tokensFile":               gateway(problem(http.StatusUnauthorized, "unauthenticated", "")),
		`status 429: slow \u001b[2J down`:       gateway(problem(429, "too-many-requests", `slow\n\u001b[2J down`)),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			answers := peers.Get[int](t.Context(), clientOf(serve(t, handler, nil)), "/v1/sites")
			require.Len(t, answers, 1)
			require.ErrorContains(t, answers[0].Err, want)
			require.Zero(t, redirected.Load())
		})
	}
}

func TestGet_VerifiesCertificate(t *testing.T) {
	t.Parallel()
	ca := certificates.Node{}.Sign(t, certificates.Request{Name: "CA"})
	otherCA := certificates.Node{}.Sign(t, certificates.Request{Name: "other CA"})
	shared := ca.Sign(t, certificates.Request{Name: "proxy.test"})
	renewed := ca.Sign(t, certificates.Request{Name: "proxy.test"})
	perHost := ca.Sign(t, certificates.Request{Name: "pods.test"})
	expired := ca.Sign(t, certificates.Request{Name: "proxy.test", Expired: true})
	const mismatch = "its certificate does not match"
	type nodes = []certificates.Node
	for name, tc := range map[string]struct {
		file   nodes
		served certificates.Node
		want   string
	}{
		"the file's own":          {nodes{shared}, shared, ""},
		"renewed by its CA":       {nodes{shared, ca}, renewed, ""},
		"for the listed host":     {nodes{shared, ca}, perHost, ""},
		"a file with only the CA": {nodes{ca}, perHost, ""},
		"another name":            {nodes{shared, ca}, ca.Sign(t, certificates.Request{Name: "other.test"}), mismatch},
		"another CA":              {nodes{shared, ca}, otherCA.Sign(t, certificates.Request{Name: "proxy.test"}), mismatch},
		"expired":                 {nodes{expired}, expired, mismatch},
		"an empty file":           {nil, shared, "has no PEM certificate"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var asked atomic.Int64
			served := tls.Certificate{Certificate: [][]byte{tc.served.Raw}, PrivateKey: tc.served.Key}
			address := serve(t, peers.Greet("a", counter(&asked)), &tls.Config{Certificates: []tls.Certificate{served}})
			c := clientOf(strings.Replace(address, "127.0.0.1", "pods.test", 1))
			c.List.Lookup = func(context.Context, string, string) ([]netip.Addr, error) {
				return []netip.Addr{netip.MustParseAddr("127.0.0.1")}, nil
			}
			var text []byte
			for _, node := range tc.file {
				text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Raw})...)
			}
			c.CertificateFile = filepath.Join(t.TempDir(), "tls.crt")
			require.NoError(t, os.WriteFile(c.CertificateFile, text, 0o600))

			answer := peers.Get[int](t.Context(), c, "/")[0]
			if tc.want == "" {
				require.Equal(t, v1.Gateway{Name: address}, answer.Gateway())
				return
			}
			require.Contains(t, answer.Gateway().Error, tc.want)
			require.Zero(t, asked.Load())
		})
	}
}
