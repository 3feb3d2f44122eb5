package explain

import (
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Failovers is for a client to which no exit answers. It returns a line for each Pool that has instances, and a
// provider without members. Such a Pool is worth waiting for even if every member is Blocked, as in a suspended
// account, although it shows no sign of a new exit until replaceAfter has passed.
func Failovers(pools []*v1.Pool, fleet []*v1.Proxy) (lines []string) {
	for _, pool := range pools {
		check := pool.Spec.Template.Spec.HealthCheck
		replaceAfter := check.ReplaceAfter.Or(v1.DefaultMemberReplaceAfter.Or(0))
		if check.Disabled || replaceAfter == 0 {
			continue
		}
		if provider := failoverProvider(pool, fleet); provider != "" {
			lines = append(lines, fmt.Sprintf("pool %s/%s can turn to provider %q once a member has been down for %s",
				pool.Metadata.Namespace, pool.Metadata.Name, provider, Duration(replaceAfter)))
		}
	}
	return lines
}

func failoverProvider(pool *v1.Pool, fleet []*v1.Proxy) string {
	hasMember := map[string]bool{} // by provider
	hasInstance := false
	for _, p := range fleet {
		if p.Metadata.Namespace != pool.Metadata.Namespace || p.Metadata.Pool != pool.Metadata.Name {
			continue
		}
		hasMember[p.Spec.Provider] = true
		if p.Status.ProviderID != "" && !p.Status.Held {
			hasInstance = true
		}
	}
	if !hasInstance {
		return ""
	}

	for _, e := range pool.Spec.Entries() {
		if !hasMember[e.Provider] {
			return e.Provider
		}
	}
	return ""
}
