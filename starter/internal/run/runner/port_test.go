package runner

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestListenForCommand_ReturnsToItsPortUnlessThatIsTaken(t *testing.T) {
	const stateDir = "/fleet/state"
	first, err := listenForCommand(stateDir, runlink.Hello{})
	require.NoError(t, err)
	concurrent, err := listenForCommand(stateDir, runlink.Hello{})
	require.NoError(t, err)
	defer concurrent.Close()
	require.NoError(t, first.Close())

	otherToken, err := listenForCommand(stateDir, runlink.Hello{Token: "shop"})
	require.NoError(t, err)
	defer otherToken.Close()
	next, err := listenForCommand(stateDir, runlink.Hello{})
	require.NoError(t, err)
	defer next.Close()
	require.Equal(t, first.Addr(), next.Addr())
}
