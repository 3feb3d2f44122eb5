package settings

import (
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/config"
)

// Gateway is the address of the worker's gateway.
type Gateway struct {
	Port
	Explicit    bool   // the user chose the port, so dev must not pick another
	Host        string // a loopback address
	Certificate string // empty without TLS
}

// Address returns the host and port.
func (g *Gateway) Address() string {
	return config.Listen{Host: g.Host, Port: g.Number}.Address()
}

// URL returns the gateway's URL without a login.
func (g *Gateway) URL() string {
	if g.Certificate != "" {
		return "https://" + g.Address()
	}
	return "http://" + g.Address()
}

// PoolURL returns the gateway's URL for a Pool.
func (g *Gateway) PoolURL(m v1.Metadata, password string) string {
	user := "pool-" + m.Name
	if m.Namespace != "default" {
		user += ",namespace-" + m.Namespace
	}
	return g.LoginURL(user, password)
}

// LoginURL does not escape the login, so the password can be an expression for a shell.
func (g *Gateway) LoginURL(user, password string) string {
	return strings.Replace(g.URL(), "://", "://"+user+":"+password+"@", 1)
}

// CurlFlags returns the flags that make curl trust the gateway.
func (g *Gateway) CurlFlags() string {
	if g.Certificate == "" {
		return ""
	}
	return " --proxy-cacert " + shellquote.Always(g.Certificate)
}

// NoProxyFlags returns the flags that stop curl from bypassing the proxy when NO_PROXY is set.
func NoProxyFlags(getenv func(string) string) string {
	if getenv("no_proxy")+getenv("NO_PROXY") == "" {
		return ""
	}
	return " --noproxy ''"
}
