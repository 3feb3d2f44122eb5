// Package replay measures the time and the memory that "egressfleet-worker replay" needs for a large fleet.
package replay

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/poll"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	fullSize, shortSize = 1000, 10

	// oldEvents is the length of a history after proxy.MaxRunAge, at the 50 events a day that
	// TestHistory_GrowsUnderFiftyEventsPerDay allows.
	oldEvents = 350
	// One proxy in oldEvery gets such a history. Giving it to all would make six times as many events.
	oldEvery = 10

	agingConcurrency = 16
	agingTimeout     = 10 * time.Minute
	agingInterval    = 100 * time.Millisecond
	sampleInterval   = 10 * time.Millisecond

	mebibyte   = 1 << 20
	maxSeconds = 60
	maxRSS     = 256 // MiB

	figureEvents = "events in the proxies' histories"
	figureTime   = "elapsed time"
	figureAllOld = "elapsed time, scaled to a fleet of old histories"
	figureRSS    = "peak RSS"
)

var spec = v1.ProxySpec{
	Provider: livefleet.Provider, Port: 3128,
	// A history holds the spec several times, and a real one often has a cloud-init of this size.
	CloudInit: v1.CloudInit{Inline: "#cloud-config\n" + strings.Repeat("# a line of a cloud-init, 32 B.\n", 128)},
}

// Part returns the benchmark of the command "replay".
func Part() runner.Part {
	return runner.Part{
		Name: "replay", Description: `the time and peak RSS of "egressfleet-worker replay" beside a running fleet`,
		Size: fullSize, ShortSize: shortSize, Open: open,
		Figures: []runner.Figure{
			{Name: figureEvents, Unit: "events"},
			{Name: figureTime, Unit: "s", Limit: runner.AtMost(maxSeconds)},
			{Name: figureAllOld, Unit: "s", Limit: runner.AtMost(maxSeconds)},
			{Name: figureRSS, Unit: "MiB", Limit: runner.AtMost(maxRSS), Always: true},
		},
	}
}

// fixture is a running fleet in which some proxies have long histories.
type fixture struct {
	*livefleet.Fleet

	size   int
	events int64
}

func open(ctx context.Context, c runner.Config) (runner.Fixture, error) {
	backend := fake.New(livefleet.Provider, fake.WithInstallation(livefleet.Installation))
	fleet, err := livefleet.Open(ctx, livefleet.Options{
		Backends: map[string]providers.Provider{livefleet.Provider: backend},
		Timing:   livefleet.ProductionTiming(), Worker: livefleet.ProductionOptions(),
	})
	if err != nil {
		return runner.Fixture{}, err
	}
	fx := &fixture{Fleet: fleet, size: c.Size}
	if err := fx.populate(ctx); err != nil {
		return runner.Fixture{}, errors.Join(err, fx.Close())
	}
	return runner.Fixture{Run: fx.run, Close: fx.Close}, nil
}

func (fx *fixture) populate(ctx context.Context) error {
	if err := fx.Put(ctx, 0, fx.size, spec); err != nil {
		return err
	}
	if err := fx.Await(ctx, fx.size, v1.PhaseRunning); err != nil {
		return err
	}

	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(agingConcurrency)
	for n := 0; n < fx.size; n += oldEvery {
		group.Go(func() error { return fx.age(groupCtx, livefleet.Name(n)) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return fx.countEvents(ctx)
}

// age lengthens a proxy's history to oldEvents. Each hint causes a round, as the end of a lease does.
func (fx *fixture) age(ctx context.Context, name string) error {
	id := proxy.WorkflowID(livefleet.Namespace, name)
	return poll.Until(ctx, agingTimeout, agingInterval, func(ctx context.Context) error {
		described, err := fx.Temporal.DescribeWorkflow(ctx, id, "")
		if err != nil {
			return err
		}
		events := described.RawResponse.GetWorkflowExecutionInfo().GetHistoryLength()
		if events >= oldEvents {
			return nil
		}
		// Several hints in one workflow task would make a history that is quicker to replay than a real one.
		if described.RawResponse.GetPendingWorkflowTask() == nil {
			err = fx.Temporal.SignalWorkflow(ctx, id, "", proxy.SignalHint, proxy.Hint{Reason: "bench"})
		}
		return errors.Join(err, fmt.Errorf("%s has only %d events", id, events))
	})
}

// countEvents asks each workflow, because Visibility has the length of a history only once it has closed.
func (fx *fixture) countEvents(ctx context.Context) error {
	for info, err := range visibility.NewReader(fx.Temporal).Scan(ctx, visibility.OpenRuns("")) {
		if err != nil {
			return err
		}
		described, err := fx.Temporal.DescribeWorkflow(ctx, info.GetExecution().GetWorkflowId(), "")
		if err != nil {
			return err
		}
		fx.events += described.RawResponse.GetWorkflowExecutionInfo().GetHistoryLength()
	}
	return nil
}

func (fx *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	var out strings.Builder
	cmd := exec.CommandContext(ctx, //nolint:gosec // the program that make has built
		filepath.Join(root, "bin", "worker-static"), "replay", "--installation", livefleet.Installation)
	cmd.Env = []string{"TEMPORAL_ADDRESS=" + fx.Server.Address, "TEMPORAL_CONFIG_FILE=" + os.DevNull}
	cmd.Stdout = &out
	cmd.Stderr = &out

	var peakRSS int64
	seconds, err := runner.Timed(func() (err error) {
		peakRSS, err = runForPeakRSS(cmd)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, &out)
	}
	if !strings.Contains(out.String(), fmt.Sprintf(" %d Proxy", fx.size)) {
		return nil, fmt.Errorf("not all %d proxies were replayed: %s", fx.size, &out)
	}

	// This overestimates, because it also scales the costs of the start and of each workflow.
	scale := float64(fx.size*oldEvents) / float64(fx.events)
	return runner.Samples{
		figureEvents: {Value: float64(fx.events)},
		figureTime:   {Value: seconds},
		figureAllOld: {Value: seconds * scale},
		figureRSS:    {Value: float64(peakRSS) / mebibyte},
	}, nil
}

// runForPeakRSS reads the peak while cmd runs. The one that Linux reports at the exit is never below the RSS of this
// process, from which cmd was forked.
func runForPeakRSS(cmd *exec.Cmd) (peak int64, _ error) {
	if err := cmd.Start(); err != nil {
		return 0, err
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()

	ticks := time.NewTicker(sampleInterval)
	defer ticks.Stop()
	for {
		select {
		case err := <-exited:
			return peak, err
		case <-ticks.C:
			if used, err := usage.Of(cmd.Process.Pid); err == nil {
				peak = max(peak, used.PeakRSS)
			}
		}
	}
}
