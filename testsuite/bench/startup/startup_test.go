package startup

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadUntilReady_RequiresExactLine(t *testing.T) {
	t.Parallel()
	output, ready := readUntilReady(strings.NewReader("starting the worker …\n" + readyLine + "\nmore\n"))
	require.True(t, ready)
	require.Equal(t, "starting the worker …\n", output)
	output, ready = readUntilReady(strings.NewReader(
		"starting the worker …\nport 7233 is in use, and not " + readyLine + "\n"))
	require.False(t, ready)
	require.Contains(t, output, "in use", "the output includes the cause")
}
