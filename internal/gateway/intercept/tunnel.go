package intercept

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/http1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// Tunnel is a tunnel in which the gateway plays the site. Its fields are fixed once it is served.
type Tunnel struct {
	Client *clientconn.Conn
	Login  basicauth.Login // checked again for each request, so that edits of the token apply
	Target target.Target
	// TLSName is the site's name in the certificates on both sides. It is empty if the tunnel carries
	// HTTP without TLS.
	TLSName string
	// FailOnPause is an option of the CONNECT request, which applies to each request inside.
	FailOnPause bool
	// MayBeSpare is set if the client is a browser, which opens tunnels that it may never use.
	MayBeSpare bool

	// sentPreface is nil unless the tunnel carries HTTP/2. Its first value says whether the client has begun to use it.
	sentPreface chan bool
}

func (t *Tunnel) isOfRun() bool { return t.Client.Run != nil }

// siteName returns the host of the tunnel. A SOCKS5 client may have resolved that itself, so an address
// gives way to the name that the client claims inside the tunnel, if it is a valid one.
func (t *Tunnel) siteName(claimed string) string {
	if !t.Target.IsAddress() {
		return t.Target.Host
	}
	if named, err := target.Parse(claimed, t.Target.Port); err == nil {
		return named.Host
	}
	return t.Target.Host
}

// howToOptOut tells t's client how to get a tunnel that is not intercepted.
func (t *Tunnel) howToOptOut() string {
	if t.isOfRun() {
		return `use "egressfleet run --no-intercept"`
	}
	return "remove " + username.InterceptWord + " from the user name"
}

func (t *Tunnel) otherProtocolsAdvice() string { return "for other protocols, " + t.howToOptOut() }

func (t *Tunnel) trustAdvice() string {
	if t.isOfRun() {
		return runlink.TrustAdvice
	}
	return "let it trust the CA of gateway.intercept.certificate, or " + t.howToOptOut()
}

var errMisdirected = &proxyerr.Error{
	Status: http.StatusMisdirectedRequest, Result: proxyerr.ResultBadRequest, Kind: "http_request_error",
	Details: "the request is for another host than its tunnel; open a tunnel to that host",
}

type tunnelKey struct{}

// FromContext returns the tunnel of a request's context.
func FromContext(ctx context.Context) *Tunnel {
	t, _ := ctx.Value(tunnelKey{}).(*Tunnel)
	return t
}

// tunnelOf returns the tunnel of a *tunnelConn, or of TLS on one.
func tunnelOf(conn net.Conn) *Tunnel {
	switch secure := conn.(type) {
	case *tls.Conn:
		conn = secure.NetConn()
	case *http2Conn:
		conn = secure.NetConn()
	}
	c, _ := conn.(*tunnelConn)
	return c.tunnel
}

// Resolve makes the URL of a request in t absolute, and returns its host and port. The request must name
// the tunnel's site.
func (t *Tunnel) Resolve(req *http.Request) (hostport string, err error) {
	if req.Method == http.MethodConnect {
		return "", proxyerr.BadRequest("an intercepted tunnel cannot carry CONNECT; " + t.howToOptOut())
	}
	if !http1.ValidRequestLine(req.Method, req.RequestURI) { // net/http does not check that in HTTP/2
		return "", proxyerr.BadRequest("the method or the path has a space or another invalid character")
	}
	scheme, host, defaultPort := "https", t.TLSName, ":443"
	if t.TLSName == "" {
		scheme, host, defaultPort = "http", t.siteName(req.Host), ":80"
	}
	if req.Host != "" {
		named, err := target.Parse(req.Host, t.Target.Port)
		if err != nil || named.Host != host {
			return "", errMisdirected
		}
	}
	hostport = net.JoinHostPort(host, strconv.Itoa(int(t.Target.Port)))
	req.URL.Scheme = scheme
	req.URL.Host = strings.TrimSuffix(hostport, defaultPort)
	return hostport, nil
}
