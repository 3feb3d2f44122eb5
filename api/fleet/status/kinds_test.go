package status

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
)

func TestKinds_HasEveryKindOfTheAPIOnce(t *testing.T) {
	t.Parallel()
	source, err := os.ReadFile("../../v1/fleet_status.go")
	require.NoError(t, err)
	var declared []string
	for _, match := range regexp.MustCompile(`\tProblem\w+ += "(\w+)"`).FindAllStringSubmatch(string(source), -1) {
		declared = append(declared, match[1])
	}
	require.ElementsMatch(t, declared, Kinds())
}

func TestScopeOf_GoesByTheSubjectAndThenTheKind(t *testing.T) {
	t.Parallel()
	for problem, want := range map[v1.FleetProblem]Scope{
		{Kind: v1.ProblemCertificateExpiring}:                       OfProcess,
		{Kind: v1.ProblemCertificateExpiring, Pool: "default/shop"}: OfFleet,
		{Kind: v1.ProblemBudgetSpent, Provider: "gcp"}:              OfFleet,
		{Kind: v1.ProblemBudgetSpent, Token: "ann"}:                 OfToken,
		{Kind: v1.ProblemSitePaused}:                                OfSite,
		{Kind: "OfALaterRelease"}:                                   OfFleet,
	} {
		require.Equal(t, want, ScopeOf(problem), problem)
	}
}

func TestFileKey_IsTheSameForEveryFaultOfAFile(t *testing.T) {
	t.Parallel()
	require.Equal(t, "InvalidEdit/providers", InvalidEdit(config.ProvidersName, "a").Key)
	require.Equal(t, "InvalidEdit/providers", Unusable(config.ProvidersName, "b", "c").Key)
	require.Equal(t, InvalidEdit(config.SettingsName, "a").Key, StartFailed(nil, "b", "c").Key)
}

func TestMayHide_AnEmptyFleetIsNotResolvedByARestart(t *testing.T) {
	t.Parallel()
	empty := Of(Input{NeedsProxies: true}).Problems[0]
	starting := Of(Input{NeedsProxies: true, AwaitsPoolFile: true}).Problems[0]
	require.Equal(t, v1.ProblemNoExits, empty.Kind)
	require.True(t, IsProgress(starting))
	require.True(t, MayHide(starting, empty))
}
