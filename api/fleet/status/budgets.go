package status

import (
	"cmp"
	"fmt"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/traffictext"
)

func (in Input) budgetProblems() (problems []v1.FleetProblem) {
	if in.Statistics == nil {
		return nil
	}
	for _, b := range traffictext.FullestFirst(in.Statistics.Budgets) {
		switch b.State {
		case v1.BudgetSpent:
			problems = append(problems, in.spentBudget(b))
		case v1.BudgetWarning:
			problems = append(problems, in.lowBudget(b))
		case v1.BudgetOK, v1.BudgetUnknown:
		}
	}
	return append(problems, in.failingBudgets()...)
}

func subjectOf(b v1.Budget) string { return explain.Clean(traffictext.BudgetSubject(b)) }

func (in Input) budgetUse(b v1.Budget) string {
	return fmt.Sprintf("It has used %s, and resets in %s.",
		explain.Clean(traffictext.BudgetUse(b)), explain.Duration(b.ResetsAt.Sub(in.Now)))
}

func (in Input) lowBudget(b v1.Budget) v1.FleetProblem {
	outcome := "its exits are no longer used"
	if b.Token != "" {
		outcome = "its requests are refused"
	}
	return v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemBudgetLow, Provider: b.Provider, Token: b.Token,
		Summary: fmt.Sprintf("The budget of %s is %d%% used", subjectOf(b), traffictext.BudgetPercent(b)),
		Cause:   in.budgetUse(b) + " Once it is spent, " + outcome + ".",
		Next: `Crawl less, or raise its bytes in gateway.budgets. "egressfleet top --sort bytes" shows the sites ` +
			"with the most traffic.",
	}
}

func (in Input) spentBudget(b v1.Budget) v1.FleetProblem {
	refuses := in.refusesRequests(b)
	outcome := "its exits are not used"
	switch {
	case b.Token != "":
		outcome = "its requests are refused"
	case refuses:
		outcome = "requests that have no other exit are refused"
	}
	return v1.FleetProblem{
		Severity: criticalIf(refuses), Kind: v1.ProblemBudgetSpent, Provider: b.Provider, Token: b.Token,
		Summary: "The budget of " + subjectOf(b) + " is spent, so " + outcome,
		Cause:   in.budgetUse(b),
		Next:    "Wait for the reset, or raise its bytes in gateway.budgets. That needs no restart, and keeps the count.",
	}
}

// refusesRequests reports whether clients are being refused because of a budget that stops traffic. A refusal does not
// say which budget it was for. It is the token's own if that stops traffic, and otherwise a provider's.
func (in Input) refusesRequests(b v1.Budget) bool {
	for _, token := range in.Statistics.Tokens {
		if !in.isStillRefused(token, v1.RuleBudget) {
			continue
		}
		isStopped := slices.ContainsFunc(in.Statistics.Budgets, func(own v1.Budget) bool {
			return own.Token == token.Name && own.StopsTraffic()
		})
		if isStopped && b.Token == token.Name {
			return true
		}
		if !isStopped && b.Provider != "" {
			return true
		}
	}
	return false
}

// failingBudgets describes those with an Error or an unknown usage. The budgets share one record, so each fault is one
// problem, however many budgets have it.
func (in Input) failingBudgets() (problems []v1.FleetProblem) {
	type fault struct {
		isUnknown bool
		text      string
	}
	var faults []fault
	budgets := map[fault][]v1.Budget{}
	for _, b := range in.Statistics.Budgets {
		f := fault{isUnknown: b.State == v1.BudgetUnknown, text: b.Error}
		if f == (fault{}) {
			continue
		}
		// Every gateway loads its usage when it starts, and requests wait for that.
		if b.Loading && !in.refusesRequests(b) {
			continue
		}
		if budgets[f] == nil {
			faults = append(faults, f)
		}
		budgets[f] = append(budgets[f], b)
	}
	for _, f := range faults {
		problems = append(problems, in.failingBudget(budgets[f]))
	}
	return problems
}

// failingBudget describes budgets that have the same Error, and whose usage is either known or unknown.
func (in Input) failingBudget(budgets []v1.Budget) v1.FleetProblem {
	first := budgets[0]
	failure, fix := plaintext.SplitFix(first.Error)
	names := listOf(budgets, subjectOf)
	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemBudgetFailing,
		Key:     v1.ProblemBudgetFailing,
		Summary: agree(len(budgets), "The budget of ", "The budgets of ") + names + " may not hold",
		Cause:   "The gateway reports a fault, for which it refuses no traffic.",
		Next:    "The gateway's log says why. Check gateway.stateDir, and that the gateway reaches Temporal.",
	}
	if first.State == v1.BudgetUnknown {
		p.Severity = criticalIf(slices.ContainsFunc(budgets, in.refusesRequests))
		p.Summary = "The usage of " + names + " is unknown, so " +
			agree(len(budgets), "its", "their") + " traffic is refused"
		p.Cause = "The gateway cannot read its stored byte counts."
	}
	p.Cause += explain.Quoted("Error", failure)
	p.Next = cmp.Or(stepOf(fix), p.Next)
	if len(budgets) == 1 {
		p.Provider = first.Provider
		p.Token = first.Token
	}
	return p
}

// stoppedProviders returns the providers whose exits a budget has taken out of use.
func (in Input) stoppedProviders() (providers []string) {
	for _, b := range in.Statistics.Budgets {
		if b.Provider != "" && b.StopsTraffic() && !slices.Contains(providers, b.Provider) {
			providers = append(providers, b.Provider)
		}
	}
	return providers
}
