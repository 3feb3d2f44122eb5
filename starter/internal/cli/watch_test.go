package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// scriptedFleet runs one step per List call, and interrupts the command after the last.
type scriptedFleet struct {
	*fakeFleet
	steps     []func(*fakeFleet) error
	interrupt context.CancelFunc
}

func (c *scriptedFleet) List(ctx context.Context, namespace string) ([]v1.Proxy, error) {
	if len(c.steps) == 0 {
		c.interrupt()
		return nil, ctx.Err()
	}
	next := c.steps[0]
	c.steps = c.steps[1:]
	if err := next(c.fakeFleet); err != nil {
		return nil, err
	}
	return c.fakeFleet.List(ctx, namespace)
}

func runWatch(t *testing.T, screen terminal.Screen, steps ...func(*fakeFleet) error) (out, errOut string, code int) {
	t.Helper()
	ctx, interrupt := context.WithCancel(t.Context())
	f := &scriptedFleet{fakeFleet: fleetOfThree(), steps: steps, interrupt: interrupt}
	var o, e bytes.Buffer
	size := func() terminal.Screen { return screen }
	cmd := NewCommand(Streams{In: strings.NewReader(""), Out: &o, Err: &e, OutScreen: size}, Deps{
		Connect: func(context.Context, Temporal) (Fleet, func(), error) { return f, func() {}, nil },
		Now:     func() time.Time { return noon },
		Every:   alwaysDue,
	})
	cmd.SetArgs([]string{"get", "--watch"})
	code = ExitCode(&e, cmd.ExecuteContext(ctx))
	return o.String(), e.String(), code
}

// alwaysDue returns a ticker that fires without delay.
func alwaysDue(time.Duration) (<-chan time.Time, func()) {
	due := make(chan time.Time, 1<<10)
	for range cap(due) {
		due <- noon
	}
	return due, func() {}
}

func noChange(*fakeFleet) error { return nil }

func releaseFirst(f *fakeFleet) error {
	f.proxies[0].Status.Held = false
	f.proxies[0].Status.Conditions = nil
	return nil
}

func removeFirst(f *fakeFleet) error {
	f.proxies = f.proxies[1:]
	return nil
}

func failUnavailable(*fakeFleet) error { return fmt.Errorf("%w: no route", fleet.ErrUnavailable) }

func TestWatch_PrintsChanges(t *testing.T) {
	t.Parallel()
	out, errOut, code := runWatch(t, terminal.Screen{},
		noChange, noChange, releaseFirst, failUnavailable, failUnavailable, removeFirst)
	require.Zero(t, code)
	require.Equal(t, `NAME   PROVIDER  PHASE    ADDRESS        REASON         AGE
runs   gcp       Running  10.1.2.3:3128  Refused        1h
waits  gcp       Pending  -              QuotaExceeded  2d
runs  gcp       Running  10.1.2.3:3128  -       1h
runs  gcp       Gone   -        -       1h
`, out)
	require.Equal(t, "egressfleet: the fleet is unavailable: no route; retrying\n", errOut, "once")
}

func TestWatch_RedrawsTerminal(t *testing.T) {
	t.Parallel()
	out, _, code := runWatch(t, terminal.Screen{Width: 48, Height: 6}, noChange, failUnavailable)
	require.Zero(t, code)
	require.Equal(t, terminal.Blank+strings.ReplaceAll(`NAME   PHASE    ADDRESS        REASON
runs   Running  10.1.2.3:3128  Refused
waits  Pending  -              QuotaExceeded

every 2s; Ctrl-C to stop
`, "\n", terminal.EndOfLine+"\n")+terminal.Rest, out[:strings.LastIndex(out, terminal.Home)])
	require.Contains(t, out, "the fleet is unavailable: no route"+terminal.EndOfLine)

	out, _, _ = runWatch(t, terminal.Screen{Width: 48, Height: 5}, noChange)
	require.Contains(t, out, "and 1 more"+terminal.EndOfLine+"\n", "the table must fit the screen height")
}

func TestWatch_StopsOnPermanentError(t *testing.T) {
	t.Parallel()
	_, errOut, code := runWatch(t, terminal.Screen{}, func(*fakeFleet) error { return errors.New("no key") })
	require.Equal(t, exitFailure, code)
	require.Equal(t, "egressfleet: no key\n", errOut)
}

func TestWatch_RequiresTableOutput(t *testing.T) {
	t.Parallel()
	_, errOut, code := run(t.Context(), fleetOfThree(), "", "get", "--watch", "-o", "json")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, `--watch requires -o table or -o wide, not "json"`)
}
