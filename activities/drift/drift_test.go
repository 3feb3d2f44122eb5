package drift

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestDetect_ComparesListingWithStatus(t *testing.T) {
	t.Parallel()
	e := Expected{Namespace: "default", Name: "a", UID: "u", ID: "zone-a/p", IP: "10.0.0.1"}
	with := func(change func(*providers.Instance)) providers.Inventory {
		i := providers.Instance{ID: e.ID, UID: e.UID, IP: e.IP, State: providers.StateRunning}
		change(&i)
		return providers.Inventory{Instances: []providers.Instance{i}}
	}
	other := []providers.Instance{{ID: "zone-b/q", UID: "v"}}
	tests := map[string]struct {
		all  providers.Inventory
		want string
	}{
		"nothing":                {with(func(*providers.Instance) {}), ""},
		"listing without states": {with(func(i *providers.Instance) { i.State, i.IP = "", "" }), ""},
		"stopped":                {with(func(i *providers.Instance) { i.State = providers.StateStopped }), "is Stopped"},
		"terminated": {
			with(func(i *providers.Instance) { i.State = providers.StateTerminated }), "is Terminated",
		},
		"unknown state": {with(func(i *providers.Instance) { i.State = "WEIRD" }), "is WEIRD"},
		"restarting": {
			with(func(i *providers.Instance) { i.State, i.IP = providers.StateProvisioning, "" }), "",
		},
		"another address": {with(func(i *providers.Instance) { i.IP = "10.0.0.2" }), "has another address"},
		"being deleted":   {with(func(i *providers.Instance) { i.Deleting = true }), "is being deleted"},
		"another UID":     {with(func(i *providers.Instance) { i.UID = "v" }), "is listed with another UID"},
		"missing":         {providers.Inventory{}, "is not listed"},
		"missing, other zone omitted": {
			providers.Inventory{Instances: other, Omitted: []string{"zone-b"}}, "is not listed",
		},
		"zone omitted":     {providers.Inventory{Omitted: []string{"zone-a"}}, ""},
		"instance omitted": {providers.Inventory{Omitted: []string{"zone-a/p"}}, ""},
		"unknown omission": {providers.Inventory{Omitted: []string{"something"}}, ""},
		"similar zone name omitted": {
			providers.Inventory{Instances: []providers.Instance{{ID: "zone/q"}}, Omitted: []string{"zone"}}, "is not listed",
		},
		"stopped, partial listing": {
			providers.Inventory{
				Instances: []providers.Instance{{ID: e.ID, UID: e.UID, State: providers.StateStopped}}, Omitted: []string{"x"},
			}, "is Stopped",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hints := detect([]Expected{e}, tc.all)
			if tc.want == "" {
				require.Empty(t, hints)
				return
			}
			require.Len(t, hints, 1)
			require.Equal(t, tc.want, hints[0].hint.Reason)
		})
	}
}

func TestDrift_ComparesSpecMark(t *testing.T) {
	t.Parallel()
	for mark, want := range map[string]string{
		`{"specHash":"v1:b"}`: "was created from another spec", `{"specHash":"v1:a"}`: "", "": "", "{}": "", "{": "",
	} {
		require.Equal(t, want, driftReason(Expected{SpecHash: "v1:a"}, providers.Instance{SpecMark: mark}), mark)
		require.Empty(t, driftReason(Expected{}, providers.Instance{SpecMark: mark}))
	}
}
