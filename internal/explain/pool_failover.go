package explain

import (
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Failovers returns a line for each Pool that can replace a dead member on a provider where it has no members yet.
// usable holds the proxies that a client may use, and the caller has found that none of them answers.
//
// Such a Pool shows no sign of a new exit until replaceAfter has passed. It is worth waiting for even if every member
// is Blocked, as in a suspended account.
func Failovers(pools []*v1.Pool, usable, fleet []*v1.Proxy) (lines []string) {
	for _, pool := range pools {
		check := pool.Spec.Template.MemberSpec(v1.SpreadEntry{}).HealthCheck
		replaceAfter := check.ReplaceAfter.Or(0)
		if check.Disabled || replaceAfter == 0 {
			continue
		}
		if provider := failoverProvider(pool, usable, fleet); provider != "" {
			lines = append(lines, fmt.Sprintf("pool %s/%s can turn to provider %q once a member has been down for %s",
				pool.Metadata.Namespace, pool.Metadata.Name, provider, Duration(replaceAfter)))
		}
	}
	return lines
}

func failoverProvider(pool *v1.Pool, usable, fleet []*v1.Proxy) string {
	isMember := func(p *v1.Proxy) bool {
		return p.Metadata.Namespace == pool.Metadata.Namespace && p.Metadata.Pool == pool.Metadata.Name
	}
	isReplaceable := func(p *v1.Proxy) bool { return isMember(p) && p.Status.ProviderID != "" && !p.Status.Held }
	if !slices.ContainsFunc(usable, isReplaceable) {
		return ""
	}

	for _, e := range pool.Spec.Entries() {
		isThere := func(p *v1.Proxy) bool { return isMember(p) && p.Spec.Provider == e.Provider }
		if !slices.ContainsFunc(fleet, isThere) {
			return e.Provider
		}
	}
	return ""
}
