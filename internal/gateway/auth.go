package gateway

import (
	"encoding/base64"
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

// authenticate sets r's grant, selector and sticky id from the client's login.
func (g *Gateway) authenticate(r *request, l login) (err error) {
	if r.grant, err = g.grantFor(r.client.addr, l.password); err != nil {
		return err
	}
	if r.selector, r.session, err = parseUserName(l.user); err != nil {
		return badRequest(err.Error())
	}
	return nil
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
