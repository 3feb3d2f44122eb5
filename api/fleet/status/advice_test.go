package status

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/traffictext"
)

func TestTunnelAdvice_SaysWhatTopAndThePageSay(t *testing.T) {
	t.Parallel()
	require.Equal(t, traffictext.InterceptAdvice, TunnelAdvice().next())
}
