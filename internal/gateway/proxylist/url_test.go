package proxylist

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const (
	secretURL = "https://s3nt1nel:s3nt1nel@s3nt1nel.test/s3nt1nel?key=s3nt1nel"
	refresh   = 10 * time.Minute
	twoLines  = ip + "\n" + name + "\n"
)

// vendor is a transport that answers without a network, so that tests can use synctest's clock.
type vendor struct {
	response string // as sent on the wire; empty never answers
	err      error
	requests []*http.Request
	times    []time.Time
}

func (v *vendor) RoundTrip(r *http.Request) (*http.Response, error) {
	v.requests, v.times = append(v.requests, r), append(v.times, time.Now())
	switch {
	case v.err != nil:
		return nil, v.err
	case v.response == "":
		<-r.Context().Done()
		return nil, r.Context().Err()
	}
	return http.ReadResponse(bufio.NewReader(strings.NewReader(v.response)), r)
}

func response(status, body string, headers ...string) string {
	headers = append(headers, fmt.Sprint("Content-Length: ", len(body)))
	return "HTTP/1.1 " + status + "\r\n" + strings.Join(headers, "\r\n") + "\r\n\r\n" + body
}

func (v *vendor) open(t *testing.T) (*File, *bytes.Buffer) {
	t.Helper()
	var log bytes.Buffer
	f, err := openURL(&urlSource{url: secretURL, refresh: refresh, client: newClient(v)},
		Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	require.NoError(t, err)
	f.Reload(t.Context())
	return f, &log
}

// waits reloads every second until n more requests have arrived, and returns the time before each.
func (v *vendor) waits(t *testing.T, f *File, n int) (waits []string) {
	first := len(v.times)
	for len(v.times) < first+n {
		<-time.After(time.Second)
		f.Reload(t.Context())
	}
	for i := first; i < first+n; i++ {
		waits = append(waits, v.times[i].Sub(v.times[i-1]).String())
	}
	return waits
}

func TestURL_KeepsLastGoodListAndHidesURL(t *testing.T) {
	for want, failing := range map[string]vendor{
		"status 403":          {response: response("403 s3nt1nel", ip)},
		"402 (*** is unpaid)": {response: response("402 Payment Required", "s3nt1nel is unpaid")},
		"status 206;":         {response: response("206 Partial Content", ip)},
		"HTML":                {response: response("200 OK", "<html>s3nt1nel\n"+ip)},
		"has no proxy":        {response: response("200 OK", "")},
		"error message":       {response: response("200 OK", "s3nt1nel is not allowed from\n"+ip)},
		"was cut short":       {response: strings.TrimSuffix(response("200 OK", twoLines), "0\n")},
		"may be cut short":    {response: "HTTP/1.0 200 OK\r\n\r\n" + ip + ":ann:pl"},
		"32 MiB":              {response: response("200 OK", twoLines+strings.Repeat("#", maxFileBytes))},
		"longer than 1m":      {},
		"https to http":       {response: response("302 Found", "", "Location: http://s3nt1nel.test/")},
		"more than 5 times":   {response: response("302 Found", "", "Location: /s3nt1nel")},
		"no valid":            {response: response("302 Found", "", "Location: https://s3nt1nel.test/%zz")},
		"does not resolve":    {err: &net.DNSError{Name: "s3nt1nel.test"}},
	} {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				v := &vendor{response: response("200 OK", twoLines)}
				f, log := v.open(t)
				before := f.Entries()
				require.Len(t, before, 2)

				v.response, v.err = failing.response, failing.err
				v.waits(t, f, 2)
				require.Equal(t, before, f.Entries())
				require.Equal(t, 1, gauges(t, f)["error"])
				require.Equal(t, 1, strings.Count(log.String(), want), log.String())
				require.NotContains(t, log.String(), "s3nt1nel")
				for _, r := range v.requests {
					require.Equal(t, "https", r.URL.Scheme)
					require.Empty(t, r.Referer())
				}

				v.response, v.err = "HTTP/1.0 200 OK\r\n\r\n"+ip+"\n", nil
				v.waits(t, f, 1)
				require.Equal(t, before[:1], f.Entries())
				require.Zero(t, gauges(t, f)["error"])
			})
		})
	}
}

func TestURL_RetriesWithBackoffFromFailedStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := &vendor{response: response("503 Down", "")}
		f, log := v.open(t)
		require.False(t, f.Loaded())
		require.Contains(t, log.String(), "cannot load the upstream list; retrying")
		require.Equal(t, []string{"5s", "10s", "20s", "40s", "1m20s", "2m40s", "5m0s", "5m0s"}, v.waits(t, f, 8))

		v.response = response("200 OK", ip)
		require.Equal(t, []string{"5m0s", "10m0s"}, v.waits(t, f, 2))
		require.True(t, f.Loaded())

		v.response = response("503 Down", "")
		require.Equal(t, []string{"10m0s", "5s"}, v.waits(t, f, 2))
	})
}

func TestURL_HonoursRetryAfter(t *testing.T) {
	for header, want := range map[string]string{
		"900": "15m0s", "Sat, 01 Jan 2000 00:02:00 GMT": "2m0s", "99999999": "1h0m0s", "0": "5s", "soon": "5s",
		"1990-01-01T00:03:00Z\r\nDate: 1 Jan 1990 00:00:00 UTC": "3m0s",
	} {
		synctest.Test(t, func(t *testing.T) {
			v := &vendor{response: response("429 Too Many Requests", "", "Retry-After: "+header)}
			f, _ := v.open(t)
			require.Equal(t, []string{want}, v.waits(t, f, 1), header)
		})
	}
}

func TestOpenURL_NamesNetworkFailuresWithoutAddress(t *testing.T) {
	list := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, ip) })
	working, closed, untrusted := httptest.NewServer(list), httptest.NewServer(list), httptest.NewTLSServer(list)
	defer working.Close()
	defer untrusted.Close()
	closed.Close()
	for url, want := range map[string]string{
		working.URL: "loaded the upstream list", closed.URL: "connection refused", untrusted.URL: "certificate",
	} {
		var log bytes.Buffer
		f, err := OpenURL(url+"/s3nt1nel", refresh, Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		require.NoError(t, err)
		f.Reload(t.Context())
		require.Contains(t, log.String(), want)
		require.NotRegexp(t, `s3nt1nel|127\.0`, log.String())
	}
}
