package gateway

import (
	"errors"
	"net/http"
	"net/netip"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

// authenticateHTTP is authenticate for a request's Proxy-Authorization header. Browsers and git send
// it only after a 407, so asking for it is routine and not a failed login.
func (g *Gateway) authenticateHTTP(r *request, req *http.Request) error {
	header := req.Header.Get("Proxy-Authorization")
	err := g.authenticate(r, basicauth.Parse(header))
	switch {
	case header != "":
		return err
	case errors.Is(err, errLoginRequired):
		return challenge(errLoginRequired.Details)
	case err != nil || !g.opts.AlwaysChallenge:
		return err
	case g.opts.Tokens == nil:
		return challenge("gateway.alwaysChallenge is set; send a proxy user name, with any password")
	default:
		return challenge("gateway.alwaysChallenge is set; send a proxy user name, with an empty password or a token")
	}
}

func challenge(details string) *proxyerr.Error {
	e := *errLoginRequired
	e.Result, e.Details = proxyerr.ResultChallenged, details
	return &e
}

// authenticate sets r's grant, selector, sticky id and interception from the client's login.
func (g *Gateway) authenticate(r *request, l basicauth.Login) (err error) {
	r.grant, err = g.grantFor(r.client.Addr, l.Password)
	if errors.Is(err, errLoginRequired) {
		return errLoginRequired.WithHint(username.ColonHint(l.User))
	}
	if err != nil {
		return err
	}
	name, err := username.Parse(l.User)
	switch {
	case err != nil && r.protocol == protocolSOCKS && l.Password == "" && username.IsAccountName(l.User):
		return nil // Java sends the name of the system account when it is given no login
	case err != nil:
		return proxyerr.BadRequest(err.Error())
	}
	r.selector, r.session = name.Selector, name.Session
	if name.Intercept && r.protocol.isTunnel() {
		r.interception = &intercept.Tunnel{Client: r.client, Login: l}
	}
	if name.Intercept && g.opts.CA == nil {
		return errNoCA
	}
	if g.opts.CA != nil {
		err = name.CheckInterceptWord(l.User)
	}
	if err == nil {
		err = name.CheckSession(func(s proxyselector.Selector) bool { return g.selectsAny(s, r) })
	}
	if err != nil {
		return proxyerr.BadRequest(err.Error())
	}
	return nil
}

func (g *Gateway) grantFor(client netip.Addr, password string) (*access.Grant, error) {
	var grant *access.Grant
	switch {
	case g.opts.Tokens == nil && client.IsLoopback():
		grant = access.Everything()
	case g.opts.Tokens == nil:
		return nil, proxyerr.Forbidden("http_request_denied", "only loopback clients are served; set api.tokensFile to serve others")
	case password != "":
		grant = g.opts.Tokens.Find(password)
	default:
		if name := sourceToken(g.opts.Sources, client); name != "" {
			grant = g.opts.Tokens.Named(name)
		}
	}
	if grant == nil || !grant.May(access.ScopeGateway) {
		return nil, errLoginRequired
	}
	return grant, nil
}

// sourceToken returns the token name of the longest prefix that contains client, or "".
func sourceToken(sources []Source, client netip.Addr) string {
	var best Source // its prefix has length -1
	for _, s := range sources {
		if s.Prefix.Contains(client) && s.Prefix.Bits() > best.Prefix.Bits() {
			best = s
		}
	}
	return best.Token
}

var (
	errLoginRequired = &proxyerr.Error{
		Status: http.StatusProxyAuthRequired, Result: proxyerr.ResultUnauthorized, Kind: "http_request_denied",
		Details: "send an API token with the gateway scope as the proxy password",
	}
	errNoCA = proxyerr.BadRequest(username.InterceptWord + " needs a CA: run \"egressfleet ca create\", and set " +
		"gateway.intercept.certificate and gateway.intercept.key")
)

func (g *Gateway) selectsAny(s proxyselector.Selector, r *request) bool {
	if g.opts.Pools != nil && len(g.opts.Pools.Match(s, r.grant)) > 0 {
		return true
	}
	return g.balancer.MatchesAny(s, r.grant)
}
