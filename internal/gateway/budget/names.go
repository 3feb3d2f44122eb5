package budget

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// Names is what the budgets of a gateway can refer to.
type Names struct {
	HasToken  func(name string) bool // nil without a tokens file
	Providers []string
	// KnowsProviders is false if Providers may be incomplete. Any provider's name is then accepted.
	KnowsProviders bool
	HasList        bool
}

// Unmatched returns the problem of each subject whose name matches nothing, and after "; " its fix.
func (n Names) Unmatched(budgets []Budget) map[usage.Subject]string {
	problems := map[usage.Subject]string{}
	for _, b := range budgets {
		var problem string
		switch {
		case b.Token != "":
			problem = n.tokenProblem(b.Token)
		case n.KnowsProviders || b.Provider == v1.ListProvider:
			problem = n.providerProblem(b.Provider)
		}
		if problem != "" {
			problems[b.Subject] = problem
		}
	}
	return problems
}

// tokenProblem does not quote an unknown name, because it may be the token itself.
func (n Names) tokenProblem(name string) string {
	switch {
	case n.HasToken == nil:
		return "it is for a token, but api.tokensFile is not set; set that, or give the budget a provider instead"
	case !n.HasToken(name):
		return "its token is not in api.tokensFile; use the name of an entry there, or remove the budget"
	default:
		return ""
	}
}

func (n Names) providerProblem(name string) string {
	providers := n.Providers
	if n.HasList {
		providers = append(slices.Clone(providers), v1.ListProvider)
	}
	switch {
	case slices.Contains(providers, name):
		return ""
	case name == v1.ListProvider:
		return "provider static is the upstream list, and this gateway has none; " +
			"set gateway.upstreamsFile or gateway.upstreamsURL, or remove the budget"
	case len(providers) == 0:
		return fmt.Sprintf("there is no provider %s; add it to the providers file, or remove the budget",
			document.Quote(name))
	}
	choices := strings.Join(providers, ", ")
	if n.HasList {
		choices += " (the upstream list)"
	}
	return fmt.Sprintf("there is no provider %s; use one of %s, or remove the budget", document.Quote(name), choices)
}
