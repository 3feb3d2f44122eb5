//go:build tools

package fidelity

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"log/slog"
	"maps"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/keypair"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
)

// The protocols' names in ALPN.
const (
	h1 = "http/1.1"
	h2 = "h2"
)

// intercepting starts a gateway, whose clients ask for interception and whose sites use TLS.
func intercepting(t *testing.T, clientProtocol, siteProtocol string) proxy {
	t.Helper()
	certificate, key, err := ca.Generate(nil, time.Now())
	require.NoError(t, err)
	files := keypair.Files{Certificate: writeFile(t, string(certificate)), Key: writeFile(t, string(key))}
	issuer, err := ca.Open(files, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	client := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", NextProtos: []string{clientProtocol}}
	require.True(t, client.RootCAs.AppendCertsFromPEM(certificate))
	siteCertificate := certificates.New(t, time.Hour)
	site := siteCertificate.Server()
	site.NextProtos = []string{siteProtocol}

	login := base64.StdEncoding.EncodeToString([]byte("tls-intercept:any"))
	return proxy{
		addr:      interceptingGatewayTo(t, localProxy(t), issuer, siteCertificate.Roots()),
		codesOnly: clientProtocol == h2 || siteProtocol == h2,
		wrapClient: func(p *peer) {
			p.send("CONNECT SITE HTTP/1.1\nHost: SITE\nProxy-Authorization: Basic " + login + "\n\n")
			p.expectStatus("200")
			p.inTunnel = true
			p.useTLS(tls.Client(p.tcp, client), clientProtocol)
		},
		wrapSite: func(p *peer) { p.useTLS(tls.Server(p.tcp, site), siteProtocol) },
	}
}

func (p *peer) useTLS(conn *tls.Conn, protocol string) {
	require.NoError(p.t, conn.HandshakeContext(p.t.Context()))
	require.Equal(p.t, protocol, conn.ConnectionState().NegotiatedProtocol)
	if protocol == h2 {
		p.use(startBridge(p.t, conn, p.inTunnel))
	} else {
		p.use(conn)
	}
}

// interceptedScenarios returns every scenario that has a meaning with the two protocols.
func interceptedScenarios(t *testing.T, client, site string) scenarios {
	t.Helper()
	all := scenarios{}
	for _, table := range []scenarios{requests(), responses(), streams(), cutOffs(), differences(), beyondTinyproxy()} {
		maps.Copy(all, table)
	}
	all["request with another Host"] = func(x *exchange) {
		x.client.send("GET http://SITE/ HTTP/1.1\nHost: other.test\n\n")
		x.client.expectStatus("421")
	}
	var onlyHTTP1 []string
	if client == h2 || site == h2 {
		maps.Copy(all, http2Differences(client, site))
		onlyHTTP1 = []string{"^upgrade", "keep-alive", "reset during an upload"}
	}
	if client == h2 {
		maps.Copy(all, http2ClientDifferences())
		onlyHTTP1 = append(onlyHTTP1, "HTTP 1.0", "half-closing", "no Host", "query without a path",
			"^request (line|transfer coding|with (hop-by-hop|userinfo|no path|HTTP://))")
	}
	if site == h2 {
		maps.Copy(all, http2SiteDifferences())
		onlyHTTP1 = append(onlyHTTP1, "^response (line|transfer coding|with hop-by-hop)", "beside close")
	}
	for _, pattern := range onlyHTTP1 {
		before := len(all)
		maps.DeleteFunc(all, func(name string, _ func(*exchange)) bool {
			return regexp.MustCompile(pattern).MatchString(name)
		})
		require.Less(t, len(all), before, "no scenario matches %q", pattern)
	}
	return all
}

// changed returns a scenario in which the site gets other headers than the client sent.
func changed(method, sent, received string) func(*exchange) {
	return func(x *exchange) {
		x.client.send(method + " http://SITE/ HTTP/1.1\nHost: SITE\n" + sent + "\n")
		x.accept().expectHead(method + " / HTTP/1.1\nHost: SITE\n" + received)
	}
}

// http2Differences replaces scenarios with what net/http does if either side speaks HTTP/2.
func http2Differences(client, site string) scenarios {
	// in chooses the text for a protocol.
	in := func(protocol, http1, http2 string) string { return map[string]string{h1: http1, h2: http2}[protocol] }
	const pragma, added, cookies = "Pragma: no-cache\n", "Cache-Control: no-cache\n", "Cookie: b=1\nCookie: a=2\n"
	const agents = "User-Agent: b\nUser-Agent: a\n"
	return scenarios{
		"Pragma without Cache-Control": func(x *exchange) {
			changed("GET", pragma, pragma+in(client, added, ""))(x)
			x.site.send(ok + emptyBody + pragma + "\n")
			x.client.expectHead(ok + emptyBody + pragma + in(site, added, ""))
		},
		"repeated headers": func(x *exchange) { // RFC 9113, section 8.2.3, joins cookies for HTTP/1.1
			received := in(site, "Cookie: b=1; a=2\n"+agents, cookies+"User-Agent: b\n")
			changed("GET", cookies+agents, received)(x)
			x.respond(ok + emptyBody + "Set-Cookie: b=1\nSet-Cookie: a=2\n")
		},
	}
}

func http2ClientDifferences() scenarios {
	ownContinue := func(x *exchange) { // the gateway meets the expectation itself
		changed("POST", expect, "Content-Length: 2\n")(x)
		x.client.expectStatus("100")
		x.client.send("hi")
		x.site.expect("hi")
		x.respond(ok + emptyBody)
	}
	return scenarios{
		"expectation met": ownContinue, "expectation met late": ownContinue,
		"unknown expectation": func(x *exchange) { x.request(get + "Expect: more\n") },
		"no body: 204 with headers": func(x *exchange) { // a wrong length would be an error in HTTP/2
			const head = "HTTP/1.1 204 No Content\nContent-Type: a/b\n"
			x.request(get)
			x.site.send(head + emptyBody + "\n")
			x.client.expectHead(head)
			x.client.expectEnd("", nil)
		},
		"bad escape in the path": func(x *exchange) { // resets the stream
			x.client.send("GET http://SITE/%zz HTTP/1.1\nHost: SITE\n\n")
			x.client.body = x.client.in
			x.client.expectEnd("", nil)
		},
	}
}

func http2SiteDifferences() scenarios {
	all := scenarios{"request with empty headers": changed("GET", "User-Agent:\nX-Empty:\n", "X-Empty:\n")}
	for _, method := range []string{"GET", "HEAD", "DELETE", "OPTIONS", "PROPFIND"} {
		all[method+" with length 0"] = changed(method, emptyBody, "")
	}
	return all
}

func TestIntercepted_IsFaithful(t *testing.T) {
	t.Parallel()
	names := map[string]string{h1: "HTTP1", h2: "HTTP2"}
	for client := range names {
		for site := range names {
			t.Run(names[client]+" to "+names[site], func(t *testing.T) {
				t.Parallel()
				intercepting(t, client, site).run(t, interceptedScenarios(t, client, site))
			})
		}
	}
}
