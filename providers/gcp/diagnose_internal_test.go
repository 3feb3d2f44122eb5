package gcp

import (
	"testing"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestJudgeQuota_CombinesRegionsAndProject(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		regions []room
		project room
		want    providers.FindingResult
		text    string
	}{
		{[]room{{4, "a"}, {9, "b"}}, room{4, "project"}, providers.FindingOK, "allow"},
		{[]room{{9, "a"}, {3, "b"}}, room{9, "project"}, providers.FindingWarning, "at most 3 go to one region: b"},
		{[]room{{2, "a"}, {1, "b"}}, room{9, "project"}, providers.FindingFailed, "room for 3: b"},
		{[]room{{9, "a"}}, room{3, "project"}, providers.FindingFailed, "room for 3: project"},
		{[]room{{1, "a"}}, room{3, "project"}, providers.FindingFailed, "room for 1: a"},
	} {
		finding := judgeQuota(4, c.regions, c.project)
		require.Equal(t, c.want, finding.Result)
		require.Contains(t, finding.Message, c.text)
	}
}

func TestCPUQuota_DependsOnSeriesAndSpot(t *testing.T) {
	t.Parallel()
	quotas := func(preemptible float64) []*computepb.Quota {
		return []*computepb.Quota{
			{Metric: new("CPUS")}, {Metric: new("N2_CPUS")}, {Metric: new("PREEMPTIBLE_CPUS"), Limit: &preemptible},
		}
	}
	require.Equal(t, "CPUS", cpuQuota("e2-small", false, quotas(8)))
	require.Equal(t, "CPUS", cpuQuota("e2-small", true, quotas(0)))
	require.Equal(t, "PREEMPTIBLE_CPUS", cpuQuota("e2-small", true, quotas(8)))
	require.Equal(t, "N2_CPUS", cpuQuota("n2-standard-2", false, quotas(0)))
	require.Empty(t, cpuQuota("c4-standard-2", false, quotas(0)))
}

func TestJudgeImage_RejectsAnObsoleteImage(t *testing.T) {
	t.Parallel()
	for state, want := range map[string]providers.FindingResult{
		"DEPRECATED": providers.FindingOK, "OBSOLETE": providers.FindingFailed,
	} {
		image := &computepb.Image{Deprecated: &computepb.DeprecationStatus{State: &state}}
		require.Equal(t, want, judgeImage(image, "ubuntu-os-cloud", nil, 10).Result, state)
	}
}
