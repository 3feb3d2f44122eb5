package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
)

type unableToWrite struct{ *fakeFleet }

func (unableToWrite) RotatePool(context.Context, string, string, string, fleet.Request) (v1.Pool, error) {
	return v1.Pool{}, fleet.ErrNoWorker
}

func TestCommands_NameAFullDisk(t *testing.T) {
	t.Parallel()
	const full = "the disk that holds /crawl/state is full (0 KiB free)"
	for _, c := range []struct {
		args     string
		fullFrom int // the first check that finds the disk full
		want     string
		code     int
	}{
		{"rotate shop", 1, "the fleet is unavailable, because " + full, exitUnavailable},
		{"rotate shop", 2, "the fleet is unavailable, because " + full, exitUnavailable},
		{"get", 1, "shop-1", exitOK},
		{"get missing", 1, "no such proxy", exitNotFound},
	} {
		deps, checks := fakeDeps(unableToWrite{fleetWithPool()}), 0
		deps.CheckDisk = func(Temporal) error {
			if checks++; checks < c.fullFrom {
				return nil
			}
			return &disk.FullError{Dir: "/crawl/state", Left: "0 KiB free"}
		}
		var out strings.Builder
		cmd := NewCommand(Streams{Out: &out, Err: &out}, deps)
		cmd.SetArgs(strings.Fields(c.args))
		require.Equal(t, c.code, ExitCode(&out, cmd.ExecuteContext(t.Context())))
		require.Contains(t, out.String(), c.want)
		require.Equal(t, 1, strings.Count(out.String(), full+"; until you free some space"))
		require.NotContains(t, out.String(), "no worker responded")
	}
}
