package gateway

import (
	"cmp"
	"encoding/base64"
	"errors"
	"net/http"
	"net/netip"
	"strings"

	"github.com/egressfleet/egressfleet/api/access"
)

// login is a user name and password. The zero value is no login.
type login struct{ user, password string }

// parseBasic returns the login in a Proxy-Authorization header, if there is one (RFC 7617).
func parseBasic(header string) login {
	scheme, encoded, _ := strings.Cut(header, " ")
	decoded, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	if err != nil || !strings.EqualFold(scheme, "Basic") {
		return login{}
	}
	user, password, _ := strings.Cut(string(decoded), ":")
	return login{user, password}
}

func (l login) basic() string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(l.user+":"+l.password))
}

// authenticateHTTP is authenticate for a request's Proxy-Authorization header. Browsers and git send
// it only after a 407, so asking for it is routine and not a failed login.
func (g *Gateway) authenticateHTTP(r *request, req *http.Request) error {
	header := req.Header.Get("Proxy-Authorization")
	err := g.authenticate(r, parseBasic(header))
	switch {
	case header != "":
		return err
	case errors.Is(err, errLoginRequired):
		return challenge(errLoginRequired.details)
	case err != nil || !g.opts.AlwaysChallenge:
		return err
	case g.opts.Tokens == nil:
		return challenge("gateway.alwaysChallenge is set; send a proxy user name, with any password")
	default:
		return challenge("gateway.alwaysChallenge is set; send a proxy user name, with an empty password or a token")
	}
}

func challenge(details string) *proxyError {
	e := *errLoginRequired
	e.result, e.details = resultChallenged, details
	return &e
}

// authenticate sets r's grant, selector, sticky id and interception from the client's login.
func (g *Gateway) authenticate(r *request, l login) (err error) {
	r.grant, err = g.grantFor(r.client.addr, l.password)
	if errors.Is(err, errLoginRequired) {
		return explainColon(l, errLoginRequired)
	}
	if err != nil {
		return err
	}
	name, err := parseUserName(l.user)
	switch {
	case err != nil && r.protocol == protocolSOCKS && l.password == "" && isAccountName(l.user):
		return nil // Java sends the name of the system account when it is given no login
	case err != nil:
		return badRequest(err.Error())
	}
	r.selector, r.session = name.selector, name.session
	if name.intercept && r.protocol.isTunnel() {
		r.interception = &interception{client: r.client, login: l}
	}
	return cmp.Or(g.checkInterceptWord(l.user, name), g.checkSessionID(r))
}

func (g *Gateway) grantFor(client netip.Addr, password string) (*access.Grant, error) {
	var grant *access.Grant
	switch {
	case g.opts.Tokens == nil && client.IsLoopback():
		grant = access.Everything()
	case g.opts.Tokens == nil:
		return nil, forbidden("http_request_denied", "only loopback clients are served; set api.tokensFile to serve others")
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
