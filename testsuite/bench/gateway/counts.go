package gateway

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// work is what the gateway does for one operation. Unlike CPU time, it does not depend on the machine's speed.
type work struct{ allocations, systemCalls float64 }

// Counts measures allocations and system calls. The size is the number of operations that strace follows.
func Counts() runner.Part {
	// Keep each limit within 10% of its figure in docs/internals/performance.md.
	cases := []struct {
		name    string
		subject subject
		measure measurement[work]
		limit   work
	}{
		{"tunnel", egressfleetWithRules(), workPerConnection(dialTunnel), work{210, 30}},
		{"tunnel with TLS to the exit", egressfleet(fullHandshakes), workPerConnection(dialTunnel), work{635, 39}},
		{"HTTP/1.1 request", egressfleetIntercepting(), workPerRequest(http1.dial), work{127, 4.5}},
		{"HTTP/2 request", egressfleetIntercepting(), workPerRequest(http2.dial), work{176, 8.7}},
		{"new connection", egressfleetIntercepting(), workPerConnection(http1.dial), work{670, 18.4}},
		{"HTTP/1.1 request of a run", runIntercepting(), workPerRequest(http1.dial), work{127, 4.5}},
		{"HTTP/2 request of a run", runIntercepting(), workPerRequest(http2.dial), work{176, 8.7}},
		{"new connection of a run", runIntercepting(), workPerConnection(http1.dial), work{665, 27}},
	}
	var figures []runner.Figure
	for _, c := range cases {
		figures = append(figures,
			runner.Figure{Name: "allocations, " + c.name, Unit: "each", Limit: runner.AtMost(c.limit.allocations)},
			runner.Figure{Name: "system calls, " + c.name, Unit: "each", Limit: runner.AtMost(c.limit.systemCalls)},
		)
	}
	for i := range figures {
		figures[i].Always = true
	}
	measure := func(ctx context.Context, r round) (samples []runner.Sample, _ error) {
		for i, c := range cases {
			counted, err := compare(ctx, r.named(strconv.Itoa(i)), c.measure, c.subject)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", c.name, err)
			}
			samples = append(samples, runner.Sample{Value: counted[0].allocations}, runner.Sample{Value: counted[0].systemCalls})
		}
		return samples, nil
	}
	const operations = 500
	part := newPart("counts", "Allocations and system calls per tunnel and per request.", operations, figures, measure)
	part.Runs = 1
	return part
}

func workPerConnection(dial dialer) measurement[work] {
	return func(ctx context.Context, b *testbed) (work, error) { return b.workPer(ctx, b.fetchOnNew(ctx, dial)) }
}

func workPerRequest(dial dialer) measurement[work] {
	return func(ctx context.Context, b *testbed) (work, error) {
		conns, err := b.openTunnels(ctx, dial, 1)
		if err != nil {
			return work{}, err
		}
		return b.workPer(ctx, func(_ int, buffer []byte) error { return conns[0].fetch(pageBytes, buffer) })
	}
}

func (b *testbed) workPer(ctx context.Context, op operation) (work, error) {
	buffer := make([]byte, chunkBytes)
	load := func(operations int) func() error {
		return func() error {
			for range operations {
				if err := op(0, buffer); err != nil {
					return err
				}
			}
			return nil
		}
	}
	size := b.round.size
	if _, err := b.allocationsOf(ctx, load(size/5)); err != nil { // the warm-up
		return work{}, err
	}
	// Go counts allocations in batches, so the metric can be off by some thousands.
	operations := 4 * size
	allocations, err := b.allocationsOf(ctx, load(operations))
	if err != nil {
		return work{}, err
	}
	calls, err := b.systemCallsOf(ctx, load(size))
	return work{allocations: allocations / float64(operations), systemCalls: float64(calls) / float64(size)}, err
}

// allocationsOf includes those of one scrape of the gateway's metrics.
func (b *testbed) allocationsOf(ctx context.Context, load func() error) (float64, error) {
	const metric = "go_memstats_mallocs_total"
	before, err := b.gateway.Metrics(ctx, metric)
	if err != nil {
		return 0, err
	}
	if err := load(); err != nil {
		return 0, err
	}
	after, err := b.gateway.Metrics(ctx, metric)
	if err != nil {
		return 0, err
	}
	return after[0] - before[0], nil
}

// systemCallsOf traces the gateway's calls on sockets, descriptors and files.
func (b *testbed) systemCallsOf(ctx context.Context, load func() error) (int, error) {
	path, err := program.LookPath("strace")
	if err != nil {
		return 0, err
	}
	file := filepath.Join(b.dir, "calls")
	// With --status, each call has one line even if another thread interrupts it.
	strace := program.New(b.dir, "strace", path, "--follow-forks", "--decode-fds=path", "--string-limit=0",
		"--trace=%network,%desc,%file", "--status=successful,failed", "--signal=none",
		"--output="+file, "--attach="+strconv.Itoa(b.pid))
	if err := strace.Start(); err != nil {
		return 0, err
	}
	err = strace.WaitUntil(ctx, program.StartTimeout, func(context.Context) error {
		if !strings.Contains(strace.LogTail(), " attached") {
			return errors.New("strace has not attached; that may need root")
		}
		return nil
	})
	if err == nil {
		err = errors.Join(load(), strace.Alive())
	}
	_ = strace.Terminate(syscall.SIGINT, program.StopTimeout) // it detaches, and dies of the signal
	if err != nil {
		return 0, err
	}
	trace, err := os.ReadFile(file) //nolint:gosec // a file of this testbed
	if err != nil {
		return 0, err
	}
	calls := countCalls(string(trace))
	if calls == 0 {
		return 0, errors.New("strace has recorded no call")
	}
	return calls, nil
}

// countCalls leaves out the calls whose number depends on timing: those with which Go's scheduler waits and wakes, and
// reads that come before their data.
func countCalls(trace string) (calls int) {
	for line := range strings.Lines(trace) {
		isScheduler := strings.Contains(line, " epoll_pwait(") || strings.Contains(line, "[eventfd]")
		if !isScheduler && !strings.Contains(line, " EAGAIN ") {
			calls++
		}
	}
	return calls
}
