package up

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestAdviseOwner_NamesNoCommandThatEndsWithARun(t *testing.T) {
	t.Parallel()
	const lasting = `Raise the quota, and run "egressfleet doctor".`
	for advice, want := range map[string]string{
		`Slow down. "egressfleet requests --failed --site a.example" lists them. Or wait.`: "Slow down. Or wait.",

		lasting: lasting,

		`Run "temporal schedule delete".`: "Read the summary at the end of the run.",
	} {
		adviceFor := func(o owner) string {
			return (&Fleet{owner: o}).adviseOwner([]v1.FleetProblem{{Next: advice}})[0].Next
		}
		require.Equal(t, want, adviceFor(ownedByRuns))
		require.Equal(t, advice, adviceFor(ownedByUser))
	}
}
