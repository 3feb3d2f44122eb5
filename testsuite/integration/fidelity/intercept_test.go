package fidelity

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"log/slog"
	"maps"
	"regexp"
	"strings"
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

// tlsGateway is a gateway with a CA, in front of a local proxy.
type tlsGateway struct {
	addr  string
	site  certificates.Certificate // which the gateway trusts
	roots *x509.CertPool           // for the site and the gateway
}

func newTLSGateway(t *testing.T) tlsGateway {
	t.Helper()
	certificate, key, err := ca.Generate(nil, time.Now())
	require.NoError(t, err)
	files := keypair.Files{Certificate: writeFile(t, string(certificate)), Key: writeFile(t, string(key))}
	issuer, err := ca.Open(files, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	site := certificates.New(t, time.Hour)
	roots := site.Roots()
	require.True(t, roots.AppendCertsFromPEM(certificate))
	return tlsGateway{addr: interceptingGatewayTo(t, localProxy(t), issuer, site.Roots()), site: site, roots: roots}
}

// intercepting starts a gateway, whose clients ask for interception and whose sites use TLS.
func intercepting(t *testing.T, clientProtocol, siteProtocol string) proxy {
	t.Helper()
	g := newTLSGateway(t)
	client := &tls.Config{RootCAs: g.roots, ServerName: "127.0.0.1", NextProtos: []string{clientProtocol}}
	site := g.site.Server()
	site.NextProtos = []string{siteProtocol}
	site.SessionTicketsDisabled = true // if the gateway closed before it had read one, the site would see a reset
	if siteProtocol == h2 {
		site.GetConfigForClient = certificates.RequireHTTP2
	}

	login := base64.StdEncoding.EncodeToString([]byte("tls-intercept:any"))
	return proxy{
		addr:         g.addr,
		codesOnly:    clientProtocol == h2 || siteProtocol == h2,
		http2Client:  clientProtocol == h2,
		demandsHTTP2: clientProtocol == h1 && siteProtocol == h2,
		wrapClient: func(p *peer) {
			p.send("CONNECT SITE HTTP/1.1\nHost: SITE\nProxy-Authorization: Basic " + login + "\n\n")
			p.expectStatus("200")
			p.inTunnel = true
			p.useTLS(tls.Client(p.tcp, client), clientProtocol)
		},
		siteTLS: site,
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
	if client == h1 && site == h1 {
		maps.Copy(all, writtenForTheSite())
	}
	var onlyHTTP1 []string
	if client == h2 || site == h2 {
		maps.Copy(all, http2Differences(client, site))
		onlyHTTP1 = []string{"^upgrade", "keep-alive", "reset during an upload", "expectation refused", "^HTTP 1.0"}
	}
	if client == h2 {
		maps.Copy(all, http2ClientDifferences())
		onlyHTTP1 = append(onlyHTTP1, "HTTP 1.0", "half-closing", "no Host", "query without a path",
			"^request (line|transfer coding|with (hop-by-hop|userinfo|no path|HTTP://))")
	}
	if client == h2 && site == h1 {
		all["trailer with a control byte"] = func(x *exchange) {
			x.request(get)
			x.respond(ok+chunked, "1\na\n0\nX-Sum: \x01\n\n")
			x.client.expectEnd("a", nil)
		}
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

// writtenForTheSite replaces the scenarios whose messages a proxy changes, but a tunnel does not.
func writtenForTheSite() scenarios {
	const hopByHop = "Connection: X-Hop\nX-Hop: a\nKeep-Alive: 5\nTE: trailers\n"
	responds := func(header string) func(*exchange) {
		return func(x *exchange) {
			x.request(get)
			x.respond(ok + emptyBody + header)
		}
	}
	all := scenarios{
		"request with hop-by-hop headers":  changed("GET", hopByHop+"Proxy-Authorization: Basic YTpi\n", hopByHop),
		"response with hop-by-hop headers": responds("Connection: X-Hop\nX-Hop: a\nUpgrade: h2\n"),
		"header named beside close":        responds("Connection: close, X-Hop\nX-Hop: a\n"),
	}
	for name, target := range map[string]string{
		"request with userinfo": "https://ann:plum@SITE/",
		"request with no path":  "https://SITE",
		"request with HTTP://":  "HTTPS://SITE/",
		"query without a path":  "https://SITE?a=/b",
	} {
		all[name] = func(x *exchange) { x.request("GET " + target + " HTTP/1.1\nHost: SITE\n") }
	}
	return all
}

// http2Differences replaces scenarios with what happens if either side speaks HTTP/2.
func http2Differences(client, site string) scenarios {
	const cookies, agents = "Cookie: b=1\nCookie: a=2\n", "User-Agent: b\nUser-Agent: a\n"
	all := scenarios{
		"POST without a length": changed("POST", "", emptyBody),
		"repeated headers": func(x *exchange) { // RFC 9113, section 8.2.3, joins cookies for HTTP/1.1
			received := map[string]string{h1: "Cookie: b=1; a=2\n" + agents, h2: cookies + "User-Agent: b\n"}
			changed("GET", cookies+agents, received[site])(x)
			x.respond(ok + emptyBody + "Set-Cookie: b=1\nSet-Cookie: a=2\n")
		},
	}
	if site == h2 {
		all["conflicting response lengths"] = func(x *exchange) { // the site's frames delimit the body
			x.request(get)
			x.site.send(ok + "Content-Length: 1\nContent-Length: 2\n\n")
			head := x.client.head()
			require.Contains(x.t, head[0], " 200")
			require.NotContains(x.t, strings.Join(head, "\n"), "Content-Length")
		}
	}
	if client == h1 {
		dropsHints := func(x *exchange) {
			x.request(get)
			x.site.send("HTTP/1.1 103 Early Hints\nLink: </a>\n\n")
			x.respond(ok + emptyBody)
		}
		all["interim responses"] = dropsHints
		all["interim reason phrase"] = dropsHints
		all["request with hop-by-hop headers"] = changed("GET",
			"Connection: X-Hop, TE\nX-Hop: a\nKeep-Alive: 5\nTE: gzip, trailers\n", "TE: trailers\n")
	}
	return all
}

func http2ClientDifferences() scenarios {
	ownContinue := func(x *exchange) { // the gateway meets the expectation itself
		changed("POST", expect, "Content-Length: 2\n")(x)
		x.client.expectStatus("100")
		x.client.send("hi")
		x.site.expect("hi")
		x.respond(ok + emptyBody)
	}
	resets := func(path string) func(*exchange) {
		return func(x *exchange) {
			x.client.send("GET http://SITE" + path + " HTTP/1.1\nHost: SITE\n\n")
			x.client.body = x.client.in
			x.client.expectEnd("", nil)
		}
	}
	return scenarios{
		"expectation met": ownContinue, "expectation met late": ownContinue,
		"no body: 204 with headers": func(x *exchange) { // a wrong length would be an error in HTTP/2
			const head = "HTTP/1.1 204 No Content\nContent-Type: a/b\n"
			x.request(get)
			x.site.send(head + emptyBody + "\n")
			x.client.expectHead(head)
			x.client.expectEnd("", nil)
		},
		"trailers that HTTP2 forbids": func(x *exchange) {
			x.request(get)
			x.respond(ok+chunked, "1\na\n0\nupgrade: a\nx-sum: 1\n\n")
			x.client.expectEnd("a", nil)
			require.Equal(x.t, []string{"X-Sum: 1"}, x.client.head())
		},
		"announced trailer that does not come": func(x *exchange) {
			x.request(get)
			x.respond(ok+chunked+"Trailer: X-Sum\n", "1\na\n0\n\n")
			x.client.expectEnd("a", nil)
		},
		`target "/%zz"`:  resets("/%zz"),
		`target "/100%"`: resets("/100%"),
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
