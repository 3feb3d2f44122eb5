package proxy

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestMachineType_IsRecordedWithoutChangingTheCommands(t *testing.T) {
	t.Parallel()
	observe := func(machineType string) State {
		return State{}.withObservation(observation{Instance: &providers.Instance{ID: "a", MachineType: machineType}})
	}
	s := observe("large")
	require.Equal(t, "large", s.Status.MachineType)
	with, err := digestOf(v1.Proxy{Status: s.Status})
	require.NoError(t, err)
	without, err := digestOf(v1.Proxy{Status: observe("").Status})
	require.NoError(t, err)
	require.Equal(t, without, with, "a worker of 0.4.0 drops the field, and must publish at the same moments")

	s.forgetInstance()
	require.Empty(t, s.Status.MachineType)
}
