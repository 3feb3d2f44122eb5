// Package access loads the API's tokens file and defines what each token is allowed to do. It is
// independent of HTTP.
package access

import (
	"context"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/labels"
)

// Scope is a level of access. Each scope except ScopeGateway and ScopeSign includes the lower ones.
type Scope string

// Scopes, from lowest to highest.
const (
	ScopeDiscovery Scope = "discovery" // list usable proxies and report bans
	ScopeRead      Scope = "read"      // read proxies, timelines, providers and the page
	ScopeWrite     Scope = "write"     // create, change and delete proxies
	ScopeAdmin     Scope = "admin"     // delete with skipCleanup
)

// ScopeGateway allows sending traffic through the gateway, reporting bans and reading the token's own
// statistics. It includes no other scope, and only ScopeSign and ScopeAdmin include it.
const ScopeGateway Scope = "gateway"

// ScopeSign is ScopeGateway with the operator's signature on the requests to sites whose rule has sign. Only ScopeAdmin
// includes it.
const ScopeSign Scope = "sign"

// Scopes returns the ordered scopes, lowest first. ScopeGateway and ScopeSign are not among them.
func Scopes() []Scope { return []Scope{ScopeDiscovery, ScopeRead, ScopeWrite, ScopeAdmin} }

// Grant holds one token's permissions. They are immutable: editing the token revokes the Grant
// and creates a new one.
type Grant struct {
	Name       string // identifies the token in the audit log
	scope      Scope  // the highest ordered scope, if any
	gateway    bool   // ScopeGateway or ScopeSign is listed
	sign       bool   // ScopeSign is listed
	namespaces []string
	sites      []string // sorted; empty allows all
	selector   labels.Selector
	limiter    *rate.Limiter // nil for no rate limit
	done       chan struct{} // nil if it cannot be revoked
	removed    bool          // written before done is closed

	sharedSecrets    []string // NAME/KEY
	allSharedSecrets bool
}

// Everything returns an unrestricted grant, for servers without a tokens file.
func Everything() *Grant {
	return &Grant{Name: "anybody", scope: ScopeAdmin, selector: labels.Everything(), allSharedSecrets: true}
}

// ForRun is for egressfleet's own worker. It returns what the command of "egressfleet run" may do: use the gateway
// within the restrictions of token, and nothing else. token may be nil.
func ForRun(token *Grant) *Grant {
	if token == nil { // no token can have this name, and so none shares its statistics or its budget
		return &Grant{Name: "(run)", gateway: true, selector: labels.Everything()}
	}
	return &Grant{
		Name:       token.Name,
		gateway:    token.May(ScopeGateway),
		sign:       token.May(ScopeSign),
		namespaces: token.namespaces,
		sites:      token.sites,
		selector:   token.selector,
		limiter:    token.limiter,
	}
}

// May reports whether the grant includes scope s.
func (g *Grant) May(s Scope) bool {
	if s == ScopeGateway {
		return g.gateway || g.scope == ScopeAdmin
	}
	if s == ScopeSign {
		return g.sign || g.scope == ScopeAdmin
	}
	return slices.Index(Scopes(), s) <= slices.Index(Scopes(), g.scope)
}

// Only reports whether the grant has scope s and nothing that s does not include.
func (g *Grant) Only(s Scope) bool {
	if s == ScopeGateway || s == ScopeSign {
		return g.gateway && g.scope == "" && g.sign == (s == ScopeSign)
	}
	return g.scope == s && (!g.gateway || s == ScopeAdmin)
}

// Enters reports whether the grant allows a namespace.
func (g *Grant) Enters(namespace string) bool {
	return len(g.namespaces) == 0 || slices.Contains(g.namespaces, namespace)
}

// Sees reports whether the grant allows a proxy with the given namespace and labels.
func (g *Grant) Sees(namespace string, proxyLabels map[string]string) bool {
	return g.Enters(namespace) && g.selector.Matches(labels.Set(proxyLabels))
}

// Restricted reports whether the grant is limited by namespace or labels.
func (g *Grant) Restricted() bool { return len(g.namespaces) > 0 || g.Labelled() }

// SeesEverything reports whether the grant has no namespaces, labels or sites. Only then may it see what belongs to
// the whole installation, such as other tokens' traffic.
func (g *Grant) SeesEverything() bool { return !g.Restricted() && len(g.sites) == 0 }

// Labelled reports whether the grant has a label selector.
func (g *Grant) Labelled() bool { return !g.selector.Empty() }

// Labels returns the grant's label selector.
func (g *Grant) Labels() string { return g.selector.String() }

// Take counts one request against the rate limit. It returns 0 if the request is allowed, and
// otherwise the time to wait.
func (g *Grant) Take(now time.Time) (wait time.Duration) {
	if g.limiter == nil {
		return 0
	}
	r := g.limiter.ReserveN(now, 1)
	if wait = r.DelayFrom(now); wait > 0 {
		r.CancelAt(now) // a rejected request costs nothing
	}
	return wait
}

// Over returns a channel that is closed when the token is edited or removed. Long-running
// requests must then end. It is nil for a grant that cannot be revoked.
func (g *Grant) Over() <-chan struct{} { return g.done }

// Removed reports whether the token was removed from the file, as opposed to edited.
func (g *Grant) Removed() bool {
	select {
	case <-g.done:
		return g.removed
	default:
		return false
	}
}

// revoke must be called at most once.
func (g *Grant) revoke(removed bool) {
	g.removed = removed
	close(g.done)
}

func (g *Grant) equal(other *Grant) bool {
	return g.Name == other.Name && g.scope == other.scope && g.gateway == other.gateway && g.sign == other.sign &&
		slices.Equal(g.namespaces, other.namespaces) && slices.Equal(g.sites, other.sites) &&
		g.Labels() == other.Labels() && g.limiter.Limit() == other.limiter.Limit() &&
		g.allSharedSecrets == other.allSharedSecrets && slices.Equal(g.sharedSecrets, other.sharedSecrets)
}

type contextKey struct{}

// With returns a context that carries a grant.
func With(ctx context.Context, g *Grant) context.Context {
	return context.WithValue(ctx, contextKey{}, g)
}

// Of returns the grant in ctx, or a grant that allows nothing.
func Of(ctx context.Context) *Grant {
	if g, ok := ctx.Value(contextKey{}).(*Grant); ok {
		return g
	}
	return &Grant{Name: "nobody", selector: labels.Nothing()}
}
