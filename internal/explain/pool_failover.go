package explain

import (
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Failovers is for a client that may use the proxies in usable, none of which answers. It returns a line for each Pool
// that has an instance among them, and a provider without members. Such a Pool is worth waiting for even if every
// member is Blocked, as in a suspended account, although it shows no sign of a new exit until replaceAfter has passed.
func Failovers(pools []*v1.Pool, usable, fleet []*v1.Proxy) (lines []string) {
	for _, pool := range pools {
		check := pool.Spec.Template.Spec.HealthCheck
		replaceAfter := check.ReplaceAfter.Or(v1.DefaultMemberReplaceAfter.Or(0))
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
