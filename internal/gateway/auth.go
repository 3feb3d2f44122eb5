package gateway

import (
	"errors"
	"net/http"
	"net/netip"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/gateway/intercept"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/username"
	"github.com/egressfleet/egressfleet/internal/policy/proxyselector"
)

var (
	errLoginRequired = &proxyerr.Error{
		Status: http.StatusProxyAuthRequired, Result: proxyerr.ResultUnauthorized, Kind: "http_request_denied",
		Details: "send an API token with the gateway scope as the proxy password",
	}
	errLoginExpired = proxyerr.Forbidden("http_request_denied", "the login that opened this tunnel is no longer valid")
)

// identity is who a client is, and what it asks for.
type identity struct {
	grant *access.Grant
	name  username.Name
	// staysOnExit is set if the requests of the client's connection keep to one exit.
	staysOnExit bool
}

func (id *identity) checkNamespace() error {
	if namespace := id.name.Selector.Namespace; namespace != "" && !id.grant.Enters(namespace) {
		return proxyerr.Forbidden("http_request_denied", "the token may not use the namespace in the user name")
	}
	return nil
}

// authenticator turns logins into identities. If only the user name is wrong, it returns the grant with the error.
type authenticator struct {
	opts     *Options
	settings *liveSettings
	balancer *balancer.Balancer
	runGrant *access.Grant // of the runs that name no token
}

// fromHeader is fromLogin for a Proxy-Authorization header. Browsers and git send it only after a 407, so asking
// for it is routine and not a failed login.
func (a *authenticator) fromHeader(client *clientconn.Conn, header string) (identity, error) {
	id, err := a.fromLogin(client, basicauth.Parse(header))
	switch {
	case header != "", client.Run != nil:
		return id, err
	case errors.Is(err, errLoginRequired):
		return id, challenge(errLoginRequired.Details)
	case err != nil || !a.opts.AlwaysChallenge:
		return id, err
	case a.opts.Tokens == nil:
		return id, challenge("gateway.alwaysChallenge is set; send a proxy user name, with any password")
	default:
		return id, challenge("gateway.alwaysChallenge is set; send a proxy user name, with an empty password or a token")
	}
}

func challenge(details string) *proxyerr.Error {
	e := *errLoginRequired
	e.Result = proxyerr.ResultChallenged
	e.Details = details
	return &e
}

// fromSOCKS is fromLogin for SOCKS5, where Java sends the name of the system account when it is given no login.
func (a *authenticator) fromSOCKS(client *clientconn.Conn, l basicauth.Login) (identity, error) {
	if l.Password == "" && username.IsAccountName(l.User) {
		l.User = ""
	}
	return a.fromLogin(client, l)
}

func (a *authenticator) fromLogin(client *clientconn.Conn, l basicauth.Login) (id identity, err error) {
	if client.Run != nil {
		return a.ofRun(client.Run, l.User)
	}
	id.grant, err = a.grantFor(client.Addr, l.Password)
	if errors.Is(err, errLoginRequired) {
		return id, errLoginRequired.WithHint(username.ColonHint(l.User))
	}
	if err != nil {
		return id, err
	}
	id.name, err = a.parseName(l.User, id.grant, a.settings.Load().CA != nil)
	if err != nil {
		return id, proxyerr.BadRequest(err.Error())
	}
	return id, nil
}

func (a *authenticator) parseName(text string, grant *access.Grant, hasCA bool) (username.Name, error) {
	name, err := username.Parse(text)
	if err != nil {
		return name, err
	}
	if !hasCA && name.Intercept {
		return name, intercept.ErrNoCA
	}
	if hasCA {
		if err := name.CheckInterceptWord(text); err != nil {
			return name, err
		}
	}
	return name, name.CheckSession(func(s proxyselector.Selector) bool {
		matchesPool := a.opts.Pools != nil && len(a.opts.Pools.Match(s, grant)) > 0
		return matchesPool || a.balancer.MatchesAny(s, grant)
	})
}

func (a *authenticator) grantFor(client netip.Addr, password string) (*access.Grant, error) {
	var grant *access.Grant
	switch {
	case a.opts.Tokens == nil && client.IsLoopback():
		grant = access.Everything()
	case a.opts.Tokens == nil:
		return nil, proxyerr.Forbidden("http_request_denied",
			"only loopback clients are served; set api.tokensFile to serve others")
	case password != "":
		grant = a.opts.Tokens.Find(password)
	default:
		if name := sourceToken(a.opts.Sources, client); name != "" {
			grant = a.opts.Tokens.Named(name)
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
