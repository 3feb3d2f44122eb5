package scale

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const mebibyte = 1 << 20

// loadFigures returns the figures of measureLoad. Those of a role are the mean of its processes.
func loadFigures() (all []runner.Figure) {
	add := func(unit string, name ...string) {
		all = append(all, runner.Figure{Name: strings.Join(name, ", "), Unit: unit})
	}
	for _, phase := range []string{atRest, rotating} {
		add("calls/s", phase, "Visibility")
		add("%", phase, "throttled")
		add("cores", phase, "Temporal CPU")
		for _, role := range slices.Compact(slices.Clone(roles)) {
			add("calls/s", phase, role+" Visibility")
			add("cores", phase, role+" CPU")
			add("MiB", phase, role+" RSS")
		}
	}
	return all
}

// counters are a process's totals since its start.
type counters struct {
	usage.Usage
	// attempts counts the Visibility calls with the SDK's retries, and throttled those that were refused.
	attempts, throttled float64
}

// measureLoad adds the load during do to out. The rates count the calls that the server accepted.
func (fx *fixture) measureLoad(ctx context.Context, phase string, out runner.Samples, do func() error) error {
	before, serverBefore, err := fx.readCounters(ctx)
	if err != nil {
		return err
	}
	seconds, err := runner.Timed(do)
	if err != nil {
		return err
	}
	after, serverAfter, err := fx.readCounters(ctx)
	if err != nil {
		return err
	}
	add := func(name string, value float64) {
		name = phase + ", " + name
		out[name] = runner.Sample{Value: out[name].Value + value}
	}
	var allAttempts, allThrottled float64
	for i, p := range fx.processes {
		attempts, throttled := after[i].attempts-before[i].attempts, after[i].throttled-before[i].throttled
		allAttempts, allThrottled = allAttempts+attempts, allThrottled+throttled
		peers := float64(len(slices.DeleteFunc(slices.Clone(roles), func(role string) bool { return role != p.role })))
		add(p.role+" Visibility", (attempts-throttled)/seconds/peers)
		add(p.role+" CPU", (after[i].CPU()-before[i].CPU()).Seconds()/seconds/peers)
		add(p.role+" RSS", float64(after[i].RSS)/mebibyte/peers)
	}
	if allAttempts == 0 {
		return errors.New("the metrics show no Visibility call")
	}
	add("Visibility", (allAttempts-allThrottled)/seconds)
	add("throttled", 100*allThrottled/allAttempts)
	add("Temporal CPU", (serverAfter-serverBefore).Seconds()/seconds)
	return nil
}

func (fx *fixture) readCounters(ctx context.Context) (all []counters, serverCPU time.Duration, _ error) {
	for _, p := range fx.processes {
		text, err := p.Scrape(ctx)
		if err != nil {
			return nil, 0, err
		}
		c, err := parseCalls(text)
		if err != nil {
			return nil, 0, err
		}
		if c.Usage, err = p.Usage(); err != nil {
			return nil, 0, err
		}
		all = append(all, c)
	}
	server, err := usage.Of(fx.Server.PID())
	return all, server.CPU(), err
}

// parseCalls sums the Temporal SDK's metrics of the two Visibility operations that egressfleet uses.
func parseCalls(metrics string) (c counters, _ error) {
	for line := range strings.Lines(metrics) {
		if !strings.Contains(line, `"ListWorkflowExecutions"`) && !strings.Contains(line, `"CountWorkflowExecutions"`) {
			continue
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(line[strings.LastIndexByte(line, ' '):]), 64)
		if err != nil {
			return c, fmt.Errorf("parsing the metric %q: %w", line, err)
		}
		switch name, labels, _ := strings.Cut(line, "{"); {
		case name == "temporal_request_attempt_total":
			c.attempts += n
		case name == "temporal_request_failure_attempt_total" && strings.Contains(labels, `"RESOURCE_EXHAUSTED"`):
			c.throttled += n
		}
	}
	return c, nil
}
