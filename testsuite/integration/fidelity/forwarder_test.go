package fidelity

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/egressfleet/egressfleet/internal/relay"
)

// forwarder starts a Forwarder that sends to next or, if that is nil, to the site.
func forwarder(t *testing.T, next *url.URL) string {
	t.Helper()
	transport := relay.NewTransport(relay.TransportOptions{Proxy: http.ProxyURL(next)})
	server := httptest.NewServer(&relay.Forwarder{Transport: transport})
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestForwarder_IsFaithful(t *testing.T) {
	t.Parallel()
	proxy{addr: forwarder(t, nil)}.runAll(t)
}

func TestForwarder_IsFaithfulThroughAnotherProxy(t *testing.T) {
	t.Parallel()
	next := &url.URL{Scheme: "http", Host: forwarder(t, nil), User: url.UserPassword("ann", "plum")}
	proxy{addr: forwarder(t, next)}.runAll(t)
}
