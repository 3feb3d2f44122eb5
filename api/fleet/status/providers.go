package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges/rangecheck"
)

// recheck ends each step, because the problem stays listed until the next scheduled check.
const recheck = `"egressfleet check run" tests the fix at once.`

func (in Input) providerProblems() (problems []v1.FleetProblem) {
	for _, name := range slices.Sorted(maps.Keys(in.Checks)) {
		check := in.Checks[name]
		var failing []v1.ProviderTarget
		for _, t := range check.Targets {
			switch {
			case t.Ready:
			case t.Target == rangecheck.Target:
				problems = append(problems, in.firewallProblem(name, t))
			default:
				failing = append(failing, t)
			}
		}
		if len(failing) > 0 {
			problems = append(problems, in.backendProblem(name, failing))
		}
	}
	return problems
}

// backendProblem is critical if the fleet has proxies there, because those cannot be repaired.
func (in Input) backendProblem(provider string, failing []v1.ProviderTarget) v1.FleetProblem {
	first := failing[0]
	inUse := slices.ContainsFunc(in.Proxies, func(p *v1.Proxy) bool { return p.Spec.Provider == provider })
	summary := "fails its check"
	next := `Fix what the message names; in a fleet folder, "egressfleet doctor" gives the steps.`
	switch first.Reason { // the reasons of providers.TargetStatus, whose package the API may not import
	case "Unauthorized":
		summary = "rejects its credentials"
		next = "Renew or correct its credentials."
	case "Forbidden":
		summary = "refuses access"
		next = "Fix what the message names, such as disabled billing, a locked account or a missing permission; " +
			`in a fleet folder, "egressfleet doctor" gives the steps.`
	case "Timeout", "Unreachable":
		summary = "does not answer"
		next = "Check this machine's network, the address in the providers file, and the backend's own status. " +
			"A standby entry in a Pool's spec.spread takes over during an outage."
	}
	targets := listOf(failing, func(t v1.ProviderTarget) string { return explain.Clean(t.Target) })
	return v1.FleetProblem{
		Severity: criticalIf(inUse), Kind: v1.ProblemProviderFailing, Provider: provider,
		Summary: "Provider " + provider + " " + summary,
		Cause: fmt.Sprintf("The check of %s failed %s ago (%s).%s",
			targets, in.checkAge(provider), explain.Clean(first.Reason), explain.Quoted("Details", first.Message)),
		Next: explain.Sentences(next, recheck),
	}
}

func (in Input) checkAge(provider string) string {
	return explain.Duration(in.Now.Sub(in.Checks[provider].CheckedAt))
}

// firewallProblem splits the target's message, which gives the cause and then the fix; see rangecheck.Target.
func (in Input) firewallProblem(provider string, t v1.ProviderTarget) v1.FleetProblem {
	cause, fix := plaintext.SplitFix(explain.Clean(t.Message))
	if fix == "" {
		fix = "check that the provider's credentials may change its firewall"
	}
	blocked := t.Reason == rangecheck.ReasonNotAdmitted || t.Reason == rangecheck.ReasonProxiesUnreachable
	summary := "The firewall of provider " + provider + " may not admit this machine"
	if blocked {
		summary = "The firewall of provider " + provider + " blocks this machine"
	}
	return v1.FleetProblem{
		Severity: criticalIf(blocked), Kind: v1.ProblemFirewallClosed, Provider: provider, Summary: summary,
		Cause: fmt.Sprintf("As of %s ago, %s.", in.checkAge(provider), cause),
		Next:  explain.Sentences(traffictext.Capitalize(fix)+".", recheck),
	}
}

// strandedProxies returns, by provider, the proxies that have an instance on one that has been renamed or removed.
func (in Input) strandedProxies() map[string][]v1.Proxy {
	if !in.HasProvidersFile {
		return nil
	}
	stranded := map[string][]v1.Proxy{}
	for _, p := range in.Proxies {
		isListed := slices.ContainsFunc(in.Providers, func(listed v1.Provider) bool { return listed.Name == p.Spec.Provider })
		if !isListed && p.Status.ProviderID != "" {
			stranded[p.Spec.Provider] = append(stranded[p.Spec.Provider], *p)
		}
	}
	return stranded
}

// removedProviderProblems describes the proxies whose provider has been renamed or removed. They would notice that
// themselves only at their hourly read.
func (in Input) removedProviderProblems() (problems []v1.FleetProblem) {
	stranded := in.strandedProxies()
	for _, name := range slices.Sorted(maps.Keys(stranded)) {
		n := len(stranded[name])
		problems = append(problems, v1.FleetProblem{
			Severity: v1.SeverityWarning, Kind: v1.ProblemProviderRemoved, Provider: name,
			Summary: fmt.Sprintf("Provider %s is no longer in the providers file, but still has %s", name,
				explain.Plural(n, "instance")),
			Cause: fmt.Sprintf("Nothing can repair or delete %s, and a cloud goes on billing. %s %s.",
				agree(n, "it", "them"), agree(n, "Its proxy is", "Their proxies are"),
				listOf(stranded[name], func(p v1.Proxy) string { return shortName(p.Metadata) })),
			Next: "Put the entry back under its old name. Remove it only once its proxies have moved to another " +
				"provider, or have been deleted.",
		})
	}
	return problems
}

func (in Input) unownedProblems() []v1.FleetProblem {
	var cost price.Estimate
	n := in.Prices.AddUnowned(&cost, in.Unowned)
	if n == 0 || in.Audited {
		return nil
	}
	var names []string
	for _, u := range in.Unowned {
		names = append(names, u.Provider)
	}
	return []v1.FleetProblem{Unowned(n,
		fmt.Sprintf("The last sweep found %s on %s, as after a proxy's workflow was terminated or deleted. Cost: %s.",
			agree(n, "it", "them"), strings.Join(slices.Compact(names), ", "), cost.Monthly()),
		`"egressfleet adopt --orphans --yes" takes back those whose proxy's name is free. `+
			`"egressfleet gc run --force --include-unproven" deletes those older than ten minutes, `+
			`and "egressfleet gc plan" says why one is kept. This notice ends with the next drift sweep after that.`)}
}
