package fidelity

import (
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// parsed is a message as net/http has received it. HTTP/2 has no spelling, and the gateway keeps no order in it.
type parsed struct {
	start           string
	header, trailer http.Header
	body            string
}

func addFields(h http.Header, fields []string) {
	for _, field := range fields {
		name, value, _ := strings.Cut(field, ": ")
		h.Add(name, value)
	}
}

// seededSite responds with what it generates from the request's X-Seed.
func seededSite(requests chan<- parsed) http.HandlerFunc {
	return func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body)
		requests <- parsed{fmt.Sprint(req.Method, req.Host, req.RequestURI, req.Proto), req.Header, req.Trailer, string(body)}
		seed, _ := strconv.ParseUint(req.Header.Get("X-Seed"), 10, 64)
		g := generator{rand.New(rand.NewPCG(seed, 1))}
		w.Header()["Date"] = nil
		addFields(w.Header(), g.fields())
		status := g.status()
		code, _ := strconv.Atoi(status)
		w.WriteHeader(code)
		if hasBody(req.Method, status) {
			_, _ = io.WriteString(w, g.body())
			addFields(w.Header(), g.some(2, http.TrailerPrefix+"X-Sum: 1"))
		}
	}
}

func seededRequest(seed uint64, host string) *http.Request {
	g := generator{rand.New(rand.NewPCG(seed, 0))}
	req := &http.Request{
		Method: g.method(),
		URL:    &url.URL{Scheme: "https", Host: host, Opaque: "//" + host + g.path()},
		Header: http.Header{"X-Seed": {fmt.Sprint(seed)}, "User-Agent": {g.pick("", "a")}},
	}
	addFields(req.Header, g.fields("Cookie: a=1", "Cookie: b=2"))
	if body := g.pick("", g.body()); body != "" {
		req.Body = io.NopCloser(strings.NewReader(body))
		req.ContentLength = []int64{-1, int64(len(body))}[g.IntN(2)]
		req.Trailer = http.Header{}
		addFields(req.Trailer, g.some(1, "X-Sum: 1"))
	}
	return req
}

func TestDifferential_InterceptedHTTP2LooksLikeATunnel(t *testing.T) {
	t.Parallel()
	eachSeed(t, compareHTTP2)
}

// compareHTTP2 has a gateway of its own, because one that closes over a hundred connections a second stops offering
// HTTP/2.
func compareHTTP2(t *testing.T, g generator) {
	proxy := newTLSGateway(t)
	requests := make(chan parsed, 1)
	site := httptest.NewUnstartedServer(seededSite(requests))
	site.TLS = proxy.site.Server()
	site.EnableHTTP2 = true
	site.StartTLS()
	t.Cleanup(site.Close)

	client := func(user string) *http.Transport {
		return &http.Transport{
			Proxy:           http.ProxyURL(&url.URL{Scheme: "http", Host: proxy.addr, User: url.UserPassword(user, "any")}),
			TLSClientConfig: &tls.Config{RootCAs: proxy.roots}, ForceAttemptHTTP2: true,
		}
	}
	play := func(client *http.Transport, seed uint64) [2]parsed {
		res, err := client.RoundTrip(seededRequest(seed, site.Listener.Addr().String()))
		require.NoError(t, err)
		defer res.Body.Close()
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		require.Equal(t, 2, res.ProtoMajor)
		require.Len(t, requests, 1, string(body))
		res.Header.Del("Proxy-Status")
		return [2]parsed{<-requests, {res.Status, res.Header, res.Trailer, string(body)}}
	}
	tunnel, intercepted := client("crawler"), client("tls-intercept")
	defer tunnel.CloseIdleConnections()
	defer intercepted.CloseIdleConnections()
	for range exchangesPerSeed {
		seed := g.Uint64()
		require.Equal(t, play(tunnel, seed), play(intercepted, seed))
	}
}
