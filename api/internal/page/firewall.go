package page

import (
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges/rangecheck"
)

// firewallProblem returns what the last check found wrong with the named provider's sourceRanges.
func firewallProblem(all []v1.Provider, name string) string {
	for _, p := range all {
		if p.Name != name || p.Check == nil {
			continue
		}
		for _, t := range p.Check.Targets {
			if t.Target == rangecheck.Target && !t.Ready {
				return sentence(t.Message)
			}
		}
	}
	return ""
}

// firewallProblems returns the firewallProblem of each provider in a spread that has one.
func firewallProblems(all []v1.Provider, spread []v1.SpreadEntry) (problems []Fact) {
	for _, entry := range spread {
		problem := Fact{entry.Provider, firewallProblem(all, entry.Provider)}
		if problem.Value != "" && !slices.Contains(problems, problem) {
			problems = append(problems, problem)
		}
	}
	return problems
}
