package status

import (
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
)

// unchecked describes the proxies in service that may or may not work. That is no problem by itself.
func (in Input) unchecked() string {
	return explain.Sentences(in.withoutTarget(), in.inconclusive())
}

// inconclusive leaves out the members of Pools, which report that as a problem.
func (in Input) inconclusive() string {
	var found []*v1.Proxy
	for _, p := range in.Proxies {
		if p.Metadata.Pool == "" && p.Status.Unverified() && isReady(p) {
			found = append(found, p)
		}
	}
	if len(found) == 0 {
		return ""
	}
	return fmt.Sprintf(`The latest probe of %s was inconclusive; "egressfleet explain %s" says why.`,
		proxyNames(found), argument(found[0].Metadata))
}

func proxyNames(proxies []*v1.Proxy) string {
	return listOf(proxies, func(p *v1.Proxy) string { return shortName(p.Metadata) })
}

func (in Input) withoutTarget() string {
	var all int
	var silent []*v1.Proxy
	var remoteFix, localFix string
	for _, p := range in.Proxies {
		health, _ := p.Status.Condition(v1.ConditionHealthy)
		if !p.Status.Serving() || health.Reason != v1.ReasonNoTarget {
			continue
		}
		all++
		if health.Status != v1.ConditionTrue {
			silent = append(silent, p)
		}
		if in.isLocal(p.Spec.Provider) {
			localFix = "For local proxies, give the API and the worker the same echo.port and echo.certificate."
		} else {
			remoteFix = "Set the worker's health.target to a TLS server that it and the proxies can reach."
		}
	}
	if all == 0 {
		return ""
	}

	text := fmt.Sprintf("Nothing checks that %d %s traffic.", all, agree(all, "proxy carries", "proxies carry"))
	if len(silent) > 0 {
		text += " The worker has no response from " + proxyNames(silent) + ", which may be dead or only out of its reach."
	}
	return explain.Sentences(text, remoteFix, localFix)
}

func (in Input) isLocal(provider string) bool {
	return slices.ContainsFunc(in.Providers, func(p v1.Provider) bool {
		return p.Name == provider && traits.Of(p.Type).OnThisMachine
	})
}
