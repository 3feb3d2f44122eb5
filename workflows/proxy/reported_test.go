package proxy

import (
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestReported_IsRecordedWithoutChangingTheCommands(t *testing.T) {
	t.Parallel()
	observe := func(i providers.Instance) State { return State{}.withObservation(observation{Instance: &i}) }
	s := observe(providers.Instance{ID: "a", MachineType: "large", Region: "eu", Zone: "eu-a"})
	require.Equal(t, v1.Placement{MachineType: "large", Region: "eu", Zone: "eu-a"}, v1.Proxy{Status: s.Status}.Placed())
	with, err := digestOf(v1.Proxy{Status: s.Status})
	require.NoError(t, err)
	without, err := digestOf(v1.Proxy{Status: observe(providers.Instance{ID: "a"}).Status})
	require.NoError(t, err)
	require.Equal(t, without, with, "older workers drop the fields, and must publish at the same moments")

	s.forgetInstance()
	require.Zero(t, v1.Proxy{Status: s.Status}.Placed())
}

func TestTakeReported_IgnoresAHintAboutAnotherInstance(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ current, hinted, want string }{
		{"a", "a", "large"}, {"b", "a", "small"}, {"a", "", "small"}, {"", "", "small"},
	} {
		s := State{Status: v1.ProxyStatus{ProviderID: c.current, MachineType: "small"}}
		s.takeReported(Hint{InstanceID: c.hinted, Reported: v1.Placement{MachineType: "large"}})
		require.Equal(t, c.want, s.Status.MachineType, "%+v", c)
	}
}

// If an older worker has published last, the state claims values that Temporal does not have.
func TestNextInput_ForgetsWhatWasPublished(t *testing.T) {
	t.Parallel()
	e := entity{state: State{Published: "digest", Searchable: attributes{Region: "eu"}}}
	require.Equal(t, State{}, *e.nextInput().State)
}
