package budget

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

func TestUnmatched_NamesTheFixForABudgetThatLimitsNothing(t *testing.T) {
	t.Parallel()
	list := usage.Subject{Provider: v1.ListProvider}
	budgets := []Budget{{Subject: aws}, {Subject: list}, {Subject: shop}}

	problems := Names{}.Unmatched(budgets)
	require.NotContains(t, problems, aws, "this gateway does not know the providers")
	require.Contains(t, problems[list], "set gateway.upstreamsFile")
	require.Contains(t, problems[shop], "api.tokensFile is not set")

	names := Names{HasToken: func(string) bool { return true }, KnowsProviders: true, HasList: true}
	names.Providers = []string{"gcp"}
	require.Equal(t, map[usage.Subject]string{
		aws: `there is no provider "aws"; use one of gcp, static (the upstream list), or remove the budget`,
	}, names.Unmatched(budgets))
}
