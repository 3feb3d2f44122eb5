package drift

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestMisreported_CorrectsOnlyWhatTheListingShows(t *testing.T) {
	t.Parallel()
	shown := v1.Placement{Region: "eu", Zone: "eu-a", MachineType: "small"}
	for name, c := range map[string]struct {
		listed providers.Instance
		want   v1.Placement // zero for no hint
	}{
		"same":         {listed: providers.Instance{Region: "eu", Zone: "eu-a", MachineType: "small"}},
		"not reported": {},
		"resized": {
			providers.Instance{MachineType: "large"}, v1.Placement{Region: "eu", Zone: "eu-a", MachineType: "large"},
		},
		"other zone": {
			providers.Instance{Region: "eu", Zone: "eu-b"}, v1.Placement{Region: "eu", Zone: "eu-b", MachineType: "small"},
		},
		"its host has lost its region": {providers.Instance{Zone: "eu-a"}, v1.Placement{Zone: "eu-a", MachineType: "small"}},
	} {
		c.listed.ID = "i"
		listing := providers.Inventory{Instances: []providers.Instance{c.listed}}
		hints := misreported([]Expected{{ID: "i", Reported: &shown}}, listing, nil)
		if c.want == (v1.Placement{}) {
			require.Empty(t, hints, name)
			continue
		}
		require.Len(t, hints, 1, name)
		require.Equal(t, c.want, hints[0].hint.Reported, name)
	}
}

func TestMisreported_LeavesOutProxiesThatCannotBeCorrected(t *testing.T) {
	t.Parallel()
	listing := providers.Inventory{Instances: []providers.Instance{{ID: "i", Region: "eu"}}}
	proxies := []Expected{
		{Name: "unlisted", ID: "other", Reported: &v1.Placement{}},
		{Name: "replacing", ID: "i", Reported: &v1.Placement{}, NotRunning: true},
		{Name: "drifted", ID: "i", Reported: &v1.Placement{}},
		{Name: "of-an-older-fleet-client", ID: "i"},
	}
	require.Empty(t, misreported(proxies, listing, map[string]bool{"/drifted": true}))
}

func TestMisreported_SpreadsAnUpgradeOverSweeps(t *testing.T) {
	t.Parallel()
	var proxies []Expected
	var listing providers.Inventory
	for i := range maxCorrections + 3 {
		id := fmt.Sprint(i)
		proxies = append(proxies, Expected{Name: id, ID: id, Reported: &v1.Placement{}})
		listing.Instances = append(listing.Instances, providers.Instance{ID: id, Region: "eu"})
	}
	for _, want := range []int{maxCorrections, 3, 0} {
		sent := 0
		for _, h := range misreported(proxies, listing, nil) {
			if h.hint.Deferred == "" {
				*h.to.Reported = h.hint.Reported
				sent++
			}
		}
		require.Equal(t, want, sent)
	}
}
