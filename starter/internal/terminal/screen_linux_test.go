package terminal_test

import (
	"os"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func openPTY(t *testing.T, columns uint16) *os.File {
	t.Helper()
	ptm, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = ptm.Close() })
	require.NoError(t, unix.IoctlSetPointerInt(int(ptm.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(ptm.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	pts, err := os.OpenFile("/dev/pts/"+strconv.Itoa(number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = pts.Close() })
	require.NoError(t, unix.IoctlSetWinsize(int(pts.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: 24}))
	return pts
}

func TestOf_DetectsSizeAndColour(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		columns uint16
		env     map[string]string
		want    terminal.Screen // Height is checked separately
	}{
		"default":        {132, nil, terminal.Screen{Width: 132, Colour: true}},
		"unknown width":  {0, nil, terminal.Screen{Width: 80, Colour: true}},
		"NO_COLOR":       {100, map[string]string{"NO_COLOR": "1"}, terminal.Screen{Width: 100}},
		"empty NO_COLOR": {100, map[string]string{"NO_COLOR": ""}, terminal.Screen{Width: 100, Colour: true}},
		"dumb terminal":  {100, map[string]string{"TERM": "dumb"}, terminal.Screen{Width: 100}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := terminal.Of(openPTY(t, c.columns), func(key string) string { return c.env[key] })
			if c.columns > 0 {
				require.Equal(t, 24, got.Height)
			}
			got.Height = 0
			require.Equal(t, c.want, got)
		})
	}
}
