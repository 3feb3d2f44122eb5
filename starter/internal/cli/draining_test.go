package cli

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestForce_ReachesFleet(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"delete runs", "replace runs", "drain --all --yes"} {
		for _, flag := range []string{"", " --force"} {
			f := newDrainFleet(nothingListed())
			_, errOut, code := run(t.Context(), f, "", strings.Fields(command+flag)...)
			require.Zero(t, code, errOut)
			require.Equal(t, flag != "", f.forced, command+flag)
		}
	}
}

func TestTimeout_DefaultAllowsForDrain(t *testing.T) {
	t.Parallel()
	for command, want := range map[string]string{
		"delete runs --wait":              "after 1h5m0s",
		"delete runs --wait --force":      "after 5m0s",
		"delete runs --wait --timeout 1m": "after 1m0s; it drains until",
		"drain --all --yes":               "after 1h30m0s",
		"drain --all --yes --timeout 1m":  "after 1m0s",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newDrainFleet(nothingListed())
			f.stuckNames = []string{"runs"}
			f.proxies[0].Spec.DrainTimeout, f.proxies[0].Status.DrainUntil = "1h", noon.Add(time.Hour)
			_, errOut, code := run(t.Context(), f, "", strings.Fields(command)...)
			require.Equal(t, exitTimeout, code, command)
			require.Contains(t, errOut, want, command)
		})
	}
}

func TestDescribe_ShowsDrainAndLogin(t *testing.T) {
	t.Parallel()
	f := fleetOfThree()
	f.proxies[0].Spec.AuthRef, f.proxies[0].Status.DrainUntil = &v1.SecretRef{Name: "n", Key: "k"}, noon.Add(time.Minute)
	out, _, _ := run(t.Context(), f, "", "describe", "runs")
	require.Regexp(t, `Login: +secret n, key k`, out)
	require.Regexp(t, `Drain ends: .* 12:01:00 UTC, in `, out)
}
