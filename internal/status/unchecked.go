package status

import (
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
)

// unchecked describes the proxies that have no probe target. They are no problem, because a fleet can run like that.
func (in Input) unchecked() string {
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
		names := listOf(silent, func(p *v1.Proxy) string { return shortName(p.Metadata) })
		text += fmt.Sprintf(" The worker gets no response from %s, which may be dead or only out of its reach.", names)
	}
	return explain.Sentences(text, remoteFix, localFix)
}

func (in Input) isLocal(provider string) bool {
	return slices.ContainsFunc(in.Providers, func(p v1.Provider) bool { return p.Name == provider && p.Type == "local" })
}
