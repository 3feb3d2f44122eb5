package cli

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

func TestProgress_Due(t *testing.T) {
	t.Parallel()
	last := progressLine{"a", noon}
	for name, c := range map[string]struct {
		last    progressLine
		message string
		waited  time.Duration
		now     time.Time
		want    bool
	}{
		"before the initial delay": {progressLine{}, "a", progressDelay - 1, noon, false},
		"after the initial delay":  {progressLine{}, "a", progressDelay, noon, true},
		"unchanged, too soon":      {last, "a", time.Minute, noon.Add(repeatInterval - 1), false},
		"unchanged, due":           {last, "a", time.Minute, noon.Add(repeatInterval), true},
		"changed, too soon":        {last, "b", time.Minute, noon.Add(changeInterval - 1), false},
		"changed, due":             {last, "b", time.Minute, noon.Add(changeInterval), true},
		"clock moved backwards":    {progressLine{}, "a", -time.Hour, noon, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, c.last.due(c.message, c.waited, c.now))
		})
	}
}

// slowFleet advances a fake clock while a command waits.
type slowFleet struct {
	*fakeFleet
	ticks chan time.Time
	now   time.Time
}

func newSlowFleet(f *fakeFleet) *slowFleet {
	return &slowFleet{fakeFleet: f, ticks: make(chan time.Time), now: noon}
}

func (p *slowFleet) advance(seconds int) {
	for range seconds {
		p.now = p.now.Add(time.Second)
		p.ticks <- p.now
	}
	p.ticks <- time.Time{} // received only after the previous tick has been handled
}

func (p *slowFleet) WaitGone(context.Context, string, string) error {
	p.advance(3)
	return nil
}

func (p *slowFleet) run(t *testing.T, screen terminal.Screen, f Fleet, args ...string) (out, errOut string, code int) {
	t.Helper()
	var o, e bytes.Buffer
	size := func() terminal.Screen { return screen }
	cmd := NewCommand(Streams{In: strings.NewReader(""), Out: &o, Err: &e, OutScreen: size, ErrScreen: size}, Deps{
		Connect: func(context.Context, Temporal) (Fleet, func(), error) { return f, func() {}, nil },
		Now:     func() time.Time { return noon },
		Every:   func(time.Duration) (<-chan time.Time, func()) { return p.ticks, func() {} },
		After: func(time.Duration) <-chan time.Time {
			due := make(chan time.Time)
			close(due)
			return due
		},
	})
	cmd.SetArgs(args)
	code = ExitCode(&e, cmd.ExecuteContext(t.Context()))
	return o.String(), e.String(), code
}

func TestProgress_PrintsLinesToPipe(t *testing.T) {
	t.Parallel()
	p := newSlowFleet(fleetOfThree())
	out, errOut, code := p.run(t, terminal.Screen{}, p, "delete", "runs", "waits", "--wait")
	require.Zero(t, code)
	require.Equal(t, "default/runs is gone\ndefault/waits is gone\n", out)
	require.Equal(t, "waiting until default/runs is gone, 1 of 2 (2s)\n", errOut, "the second message is rate-limited")
}

func TestProgress_RedrawsTerminalLine(t *testing.T) {
	t.Parallel()
	p := newSlowFleet(fleetOfThree())
	out, errOut, code := p.run(t, terminal.Screen{Width: 30}, p, "delete", "runs", "--wait")
	require.Zero(t, code)
	require.Equal(t, "default/runs is gone\n", out)
	const line = terminal.Erase + "waiting until default/runs i…"
	require.Equal(t, line+line+terminal.Erase, errOut, "the line is redrawn and finally erased")
}

// leftoverFleet lists instances without a proxy on the first poll only.
type leftoverFleet struct {
	*slowFleet
	polls int
}

func (l *leftoverFleet) RunSweep(_ context.Context, _ schedules.Schedule, _, result any) error {
	l.polls++
	if l.polls > 1 {
		l.advance(3)
		*result.(*gc.Result) = gc.Result{}
		return nil
	}
	s := gc.Sweep{}
	s.Provider, s.Listed = "gcp", 2
	*result.(*gc.Result) = gc.Result{Sweeps: []gc.Sweep{s}}
	return nil
}

func TestDrain_ReportsWaitingForLeftovers(t *testing.T) {
	t.Parallel()
	l := &leftoverFleet{slowFleet: newSlowFleet(&fakeFleet{})}
	out, errOut, code := l.run(t, terminal.Screen{}, l, "drain", "--all", "--yes")
	require.Zero(t, code, errOut)
	require.Equal(t, "nothing is left\n", out)
	require.Equal(t, "gcp still lists 2; waiting for garbage collection to delete orphans; "+
		"\"egressfleet gc plan\" lists them (2s)\n", errOut)
}
