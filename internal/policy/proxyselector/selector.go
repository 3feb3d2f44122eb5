// Package proxyselector selects proxies by Pool, namespace, provider and region. The gateway's
// choice of an upstream and its choice of the Pools to wake must agree, so both use it.
package proxyselector

import (
	"cmp"
	"strings"
)

// Attributes describe a proxy, or the members that a Pool can have.
type Attributes struct{ Pool, Namespace, Provider, Region string }

// Selector holds the wanted attributes. An empty field matches all, and Region matches in any case.
type Selector Attributes

// Matches reports whether s selects a proxy with the given attributes.
func (s Selector) Matches(a Attributes) bool {
	match := func(want, have string) bool { return want == "" || want == have }
	return match(s.Pool, a.Pool) && match(s.Namespace, a.Namespace) && match(s.Provider, a.Provider) &&
		(s.Region == "" || strings.EqualFold(s.Region, a.Region))
}

// Intersect returns the selector for what both s and other select. ok is false if they want different values of an
// attribute, so that nothing can match both.
func (s Selector) Intersect(other Selector) (both Selector, ok bool) {
	both = Selector{
		Pool:      cmp.Or(s.Pool, other.Pool),
		Namespace: cmp.Or(s.Namespace, other.Namespace),
		Provider:  cmp.Or(s.Provider, other.Provider),
		Region:    cmp.Or(s.Region, other.Region),
	}
	return both, other.Matches(Attributes(both))
}
