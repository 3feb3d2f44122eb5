package kubernetes_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestDiagnose_ChecksThePlacementAndSaysWhereTheQuotaIs(t *testing.T) {
	t.Parallel()
	p := newFixture(t).open(t, installation)
	findings := p.Diagnose(t.Context(),
		providers.Plan{Placement: providers.Placement{MachineType: otherMachineType}, Instances: 3})
	require.Len(t, findings, 2)
	require.Equal(t, []providers.FindingResult{providers.FindingOK, providers.FindingUnknown},
		[]providers.FindingResult{findings[0].Result, findings[1].Result})
	require.Contains(t, findings[1].Message, "3 Pods in "+otherNamespace)
	require.Contains(t, findings[1].Fix, "resourcequota -n "+otherNamespace)

	for want, placement := range map[string]providers.Placement{
		`"huge" is unknown; use one of [default far]`: {MachineType: "huge"},
		"spec.placement.image":                        {Image: "not an image"},
		"spec.placement.zone":                         {Zone: "a b"},
	} {
		findings := p.Diagnose(t.Context(), providers.Plan{Placement: placement})
		require.Len(t, findings, 1, want)
		require.Equal(t, providers.FindingFailed, findings[0].Result, want)
		require.Contains(t, findings[0].Message, want)
		require.NotEmpty(t, findings[0].Fix, want)
	}
}
