package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

const (
	// defaultWaitTimeout allows for a rollout of several rounds on a cloud provider.
	defaultWaitTimeout = 30 * time.Minute
	waitInterval       = 250 * time.Millisecond
)

// waitOptions holds the flags of commands that can wait until their change has taken effect.
type waitOptions struct {
	wait             bool
	timeout          time.Duration
	allowForMinReady bool // add the time that a rollout spends on spec.rollout.minReady to the timeout
}

func (o *waitOptions) addFlags(cmd *cobra.Command, usage string) {
	cmd.Flags().BoolVar(&o.wait, "wait", false, usage)
	durationFlag(cmd.Flags(), &o.timeout, "timeout", defaultWaitTimeout, "total time that --wait waits")
}

func (o *waitOptions) check(cmd *cobra.Command) error {
	if o.timeout <= 0 {
		return usagef("%s: --timeout: %q must be positive", cmd.CommandPath(), o.timeout)
	}
	o.allowForMinReady = !cmd.Flags().Changed("timeout")
	return nil
}

// longestMinReadyWait returns the most time that a rollout of one of the Pools spends on minReady.
func longestMinReadyWait(pools []v1.Pool) (longest time.Duration) {
	for _, p := range pools {
		surge, unavailable := p.Spec.Rollout.Limits(p.Spec.Size())
		step := max(surge, unavailable, 1)
		steps := (p.Spec.Size() + step - 1) / step
		longest = max(longest, time.Duration(steps)*p.Spec.Rollout.MinReady.Or(0))
	}
	return longest
}

// waitAndPrint ends a command that has changed entries. JSON and YAML show their last known state.
func (a *app) waitAndPrint(ctx context.Context, f Fleet, entries []manifest.Entry, o waitOptions) error {
	var err error
	if o.wait {
		if _, pools := manifest.Split(entries); o.allowForMinReady {
			o.timeout += longestMinReadyWait(pools)
		}
		err = a.waitReady(ctx, f, entries, o.timeout)
	}
	if !a.isTableOutput() {
		err = errors.Join(err, a.printDocuments(entries))
	}
	return err
}

// waitReady waits for each entry in turn, and updates it.
func (a *app) waitReady(ctx context.Context, f Fleet, entries []manifest.Entry, timeout time.Duration) error {
	deadline, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var errs []error
	for i := range entries {
		e := &entries[i]
		// Requests use ctx, so that an entry is still checked once after the deadline.
		err := a.pollUntil(deadline, func() (bool, error) { return a.refresh(ctx, f, e) })
		switch {
		case ctx.Err() != nil:
			return errors.Join(append(errs, fmt.Errorf("wait for %s: %w", e.Name(), ctx.Err()))...)
		case errors.Is(err, errWaitTimeout):
			errs = append(errs, timeoutf("%s is not ready after %s (%s); see %s",
				e.Name(), timeout, progressOf(*e), explainCommand(*e)))
		case err != nil:
			errs = append(errs, fmt.Errorf("wait for %s: %w", e.Name(), err))
		case a.isTableOutput():
			errs = append(errs, a.print(oneLine(readyLine(*e))+"\n"))
		}
	}
	return errors.Join(errs...)
}

var errWaitTimeout = errors.New("timed out")

// pollUntil calls check until it reports true or fails, and returns errWaitTimeout once ctx is
// done. It retries while the fleet is unavailable, because the request has been accepted.
func (a *app) pollUntil(ctx context.Context, check func() (bool, error)) error {
	for {
		done, err := check()
		if errors.Is(err, fleet.ErrUnavailable) {
			a.setProgress("retrying after error: %s", err)
		} else if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return errWaitTimeout
		case <-a.After(waitInterval):
		}
	}
}

// refresh updates e and reports whether it is ready. It fails if waiting is pointless.
func (a *app) refresh(ctx context.Context, f Fleet, e *manifest.Entry) (ready bool, _ error) {
	current, err := getCurrent(ctx, f, *e)
	if err != nil {
		return false, err
	}
	*e = current
	a.setProgress("waiting for %s: %s", e.Name(), progressOf(*e))
	var problem string
	if e.Pool != nil {
		ready, problem = e.Pool.Settled(), poolProblem(*e.Pool)
	} else {
		ready, problem = e.Proxy.Settled(), proxyProblem(*e.Proxy, a.Now())
	}
	if !ready && problem != "" {
		return false, fmt.Errorf("it is %s; see %s", problem, explainCommand(*e))
	}
	return ready, nil
}

// poolProblem returns the state that keeps p from becoming ready, or "".
func poolProblem(p v1.Pool) string {
	switch stall := summary.Stall(p); {
	case p.Status.Phase == v1.PoolDeleting:
		return "being deleted"
	case stall != "":
		return "Stalled (" + stall + ")"
	default:
		return ""
	}
}

// proxyProblem is poolProblem for a proxy. An attempt that is already due may still unblock it.
func proxyProblem(p v1.Proxy, now time.Time) string {
	switch s := p.Status; {
	case s.Phase == v1.PhaseDeleting:
		return "being deleted"
	case s.Phase == v1.PhaseBlocked && s.ObservedGeneration >= p.Metadata.Generation && s.NextAttemptAt.After(now):
		return "Blocked (" + summary.Reason(p) + ")"
	default:
		return ""
	}
}

func progressOf(e manifest.Entry) string {
	if e.Pool != nil {
		return summary.PoolProgress(*e.Pool)
	}
	return strings.TrimSuffix(string(e.Proxy.Status.Phase)+", "+summary.Reason(*e.Proxy), ", ")
}

func readyLine(e manifest.Entry) string {
	if e.Pool != nil {
		return e.Name() + " is " + string(e.Pool.Status.Phase) + ": " + summary.PoolProgress(*e.Pool)
	}
	return e.Name() + " is Running at " + summary.Address(*e.Proxy)
}

func explainCommand(e manifest.Entry) string {
	m := e.Metadata()
	if e.Pool != nil {
		return suggest(m.Namespace, "explain pool "+m.Name)
	}
	return suggest(m.Namespace, "explain "+m.Name)
}
