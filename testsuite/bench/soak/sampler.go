package soak

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	mebibyte = 1 << 20
	// describeOneIn is the rotating share of proxies whose history length each sample reads.
	describeOneIn = 10
	sampleTimeout = time.Minute
	// maxStall is how long samples or requests may keep failing on a busy machine.
	maxStall = 5 * time.Minute
)

// sampler collects the time series.
type sampler struct {
	*fixture

	all     map[string]*series
	longest float64 // history, in events
	turn    int
}

// run takes and prints samples for the given duration.
func (s *sampler) run(ctx context.Context, duration time.Duration) error {
	ticks := time.NewTicker(sampleInterval)
	defer ticks.Stop()
	start := time.Now()
	last := start
	for {
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return ctx.Err()
		}
		at := time.Since(start)
		err := s.sample(ctx, at)
		switch exitErr := s.worker.Alive(); {
		case err == nil:
			last = time.Now()
		case exitErr != nil || time.Since(last) > maxStall || ctx.Err() != nil:
			return errors.Join(err, exitErr)
		default:
			_, _ = fmt.Fprintf(s.log, "soak %s: no sample: %v; %s\n", at.Round(time.Second), err, s.workload)
		}
		if at >= duration {
			return nil
		}
	}
}

func (s *sampler) sample(ctx context.Context, at time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	listed, err := s.fleet.List(ctx, livefleet.Namespace)
	if err != nil {
		return err
	}
	s.workload.setListed(listed)
	used, err := s.worker.Usage()
	if err != nil {
		return err
	}
	files, err := s.worker.Descriptors()
	if err != nil {
		return err
	}
	stats, err := s.worker.Metrics(ctx, "go_goroutines", "go_memstats_heap_inuse_bytes")
	if err != nil {
		return err
	}
	mean, longest, err := s.histories(ctx, listed)
	if err != nil {
		return err
	}
	s.longest = max(s.longest, longest)
	for name, value := range map[string]float64{
		rss: float64(used.RSS), goroutines: stats[0], descriptors: float64(files), history: mean,
	} {
		if s.all[name] == nil {
			s.all[name] = &series{}
		}
		s.all[name].add(at.Seconds(), value)
	}
	_, _ = fmt.Fprintf(s.log, "soak %s: proxies=%d rss=%.1fMiB heap=%.1fMiB goroutines=%.0f files=%d "+
		"history=%.0f history_max=%.0f cpu=%s %s\n", at.Round(time.Second), len(listed), float64(used.RSS)/mebibyte,
		stats[1]/mebibyte, stats[0], files, mean, longest, used.CPU().Round(time.Second), s.workload)
	return nil
}

// histories returns the mean and maximum history length of the next share of proxies.
func (s *sampler) histories(ctx context.Context, listed []v1.Proxy) (mean, longest float64, err error) {
	n := 0
	for i := s.turn % describeOneIn; i < len(listed); i += describeOneIn {
		p := listed[i].Metadata
		d, err := s.fleet.Temporal.DescribeWorkflow(ctx, proxy.WorkflowID(p.Namespace, p.Name), "")
		if err != nil {
			return 0, 0, err
		}
		length := float64(d.RawResponse.GetWorkflowExecutionInfo().GetHistoryLength())
		mean, longest, n = mean+length, max(longest, length), n+1
	}
	s.turn++
	return mean / float64(max(n, 1)), longest, nil
}
