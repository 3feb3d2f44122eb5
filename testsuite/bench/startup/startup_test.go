package startup

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckReady_RequiresExactLine(t *testing.T) {
	t.Parallel()
	require.NoError(t, checkReady("starting the worker …\n"+readyLine+"\nmore\n"))
	require.Error(t, checkReady("starting the worker …\nport 7233 is in use, and not "+readyLine+"\n"))
}
