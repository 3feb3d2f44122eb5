//go:build integration && linux

package chart_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	appsv1 "k8s.io/api/apps/v1"
)

func TestAPI_PodsAcceptConnectionsWhileLeavingService(t *testing.T) {
	t.Parallel()
	// shutdown is the time that a worker needs once it has been sent SIGTERM.
	const shutdown = 75
	for arg, want := range map[string]map[string]int64{
		"--set=together=true":           {"worker": 10},
		"--set=together=false":          {"worker": 0, "api": 10},
		"--set=api.preStopSeconds=null": {"worker": 0}, // as after an upgrade with --reuse-values
		"--kube-version=v1.29.9":        {"worker": 0},
	} {
		sleeps := map[string]int64{}
		for _, d := range objectsOfKind[appsv1.Deployment](t, render(t, "together", arg), "Deployment") {
			pod := d.Spec.Template.Spec
			var sleep int64
			if lifecycle := pod.Containers[0].Lifecycle; lifecycle != nil {
				sleep = lifecycle.PreStop.Sleep.Seconds
			}
			sleeps[strings.TrimPrefix(d.Name, "together-egressfleet-")] = sleep
			require.GreaterOrEqual(t, *pod.TerminationGracePeriodSeconds, sleep+shutdown, arg)
		}
		require.Equal(t, want, sleeps, arg)
	}
}

// The API's /readyz fails during an outage of Temporal, and its /healthz does not.
func TestAPI_PodsNeedTemporalToJoinServiceButNotToStay(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"together", "apart"} {
		d, _ := apiDeployment(t, render(t, name))
		c := d.Spec.Template.Spec.Containers[0]
		require.NotNil(t, c.StartupProbe, name)
		require.Equal(t, "/readyz", c.StartupProbe.HTTPGet.Path, name)
		require.Equal(t, "api", c.StartupProbe.HTTPGet.Port.StrVal, name)
		require.Equal(t, "/healthz", c.ReadinessProbe.HTTPGet.Path, name)
		require.Equal(t, c.LivenessProbe.HTTPGet, c.ReadinessProbe.HTTPGet, name)
	}
}
