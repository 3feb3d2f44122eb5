package gcpfaults

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func created(uid, zone string) gcefake.Happening {
	return gcefake.Happening{
		Came: true, Place: gcefake.Place{Zone: zone, Name: uid}, Labels: map[string]string{providers.MarkUID: uid},
	}
}

func deleted(uid, zone string) gcefake.Happening {
	h := created(uid, zone)
	h.Came = false
	return h
}

func TestEvaluate_CountsViolations(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		e    observations
		want result
	}{
		"sequential instances": {
			observations{History: []gcefake.Happening{created("u", "a"), deleted("u", "a"), created("u", "b")}}, result{},
		},
		"same UID in two zones": {
			observations{History: []gcefake.Happening{created("u", "a"), created("u", "b"), deleted("u", "a")}},
			result{Duplicates: 1},
		},
		"different UIDs":  {observations{History: []gcefake.Happening{created("u", "a"), created("v", "a")}}, result{}},
		"leaked instance": {observations{Instances: []string{"x"}}, result{Instances: 1}},
		"leaked disk":     {observations{Disks: []string{"x"}}, result{Disks: 1}},
		"leaked firewall": {observations{Firewalls: []string{"x"}}, result{Firewalls: 1}},
		"not settled":     {observations{Unsettled: []string{"x"}}, result{Unsettled: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := evaluate(c.e)
			require.Equal(t, c.want.passed(), len(got.Violations) == 0)
			require.Equal(t, c.want.passed(), got.passed())
			got.Violations = nil
			require.Equal(t, c.want, got)
		})
	}
}

func TestReport_SummarisesAndRequiresCoverage(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	require.True(t, evaluate(observations{Proxies: 200, Calls: 4430}).report(nil).Print(&out))
	require.Equal(t, "gcp: proxies=200 duplicates=0 leaked_instances=0 leaked_disks=0 leaked_firewalls=0 "+
		"calls_per_proxy=22.1\n", out.String())
	require.False(t, evaluate(observations{Proxies: 200}).report([]string{"a stockout"}).Print(&out))
	require.False(t, evaluate(observations{Instances: []string{"x"}}).report(nil).Print(&out))
}
