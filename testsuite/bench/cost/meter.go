package cost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

const (
	readConcurrency = 16
	pageSize        = 1000
	schedulerQuery  = "TemporalNamespaceDivision = 'TemporalScheduler'"
)

// meter reads a namespace's histories, including those of schedulers, and the server's action
// metric.
type meter struct {
	temporal client.Client
	port     int // the server's metrics port on loopback

	mu         sync.Mutex
	closedRuns map[string]counts // cache by run ID
}

// startMeteredServer starts a Temporal server without a worker. The caller must close the fleet.
func startMeteredServer(ctx context.Context) (*livefleet.Fleet, *meter, error) {
	port, err := ports.Take()
	if err != nil {
		return nil, nil, err
	}
	f, err := livefleet.StartServer(ctx, "--metrics-port", strconv.Itoa(port))
	if err != nil {
		return nil, nil, err
	}
	return f, &meter{temporal: f.Temporal, port: port, closedRuns: map[string]counts{}}, nil
}

// reading is a snapshot of the server's cumulative counts.
type reading struct {
	counts
	counter map[string]float64 // actions by type
}

// since returns the difference between two readings.
func (r reading) since(before reading) reading {
	out := reading{counts: r.plus(before.times(-1)), counter: map[string]float64{}}
	for name, n := range r.counter {
		out.counter[name] = n - before.counter[name]
	}
	return out
}

func (m *meter) read(ctx context.Context) (r reading, err error) {
	if r.counter, err = m.actions(ctx); err != nil {
		return r, err
	}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(readConcurrency)
	var mu sync.Mutex
	for _, query := range []string{"", schedulerQuery} {
		runs, err := m.runs(ctx, query)
		if err != nil {
			return r, errors.Join(err, group.Wait())
		}
		for _, run := range runs {
			group.Go(func() error {
				item, err := m.countRun(groupCtx, run, query == schedulerQuery)
				mu.Lock()
				defer mu.Unlock()
				r.counts = r.plus(item)
				return err
			})
		}
	}
	err = group.Wait()
	r.Actions += actionsOutsideHistory(r.counter)
	r.Counter = totalActions(r.counter)
	return r, err
}

// readStable reads until two consecutive readings are equal.
func (m *meter) readStable(ctx context.Context) (reading, error) {
	const interval = time.Second
	before, err := m.read(ctx)
	for err == nil {
		if err = sleep.For(ctx, interval); err != nil {
			break
		}
		var now reading
		if now, err = m.read(ctx); now.counts == before.counts {
			return now, err
		}
		before = now
	}
	return before, err
}

// runs lists the workflow runs that match a Visibility query.
func (m *meter) runs(ctx context.Context, query string) (out []*workflow.WorkflowExecutionInfo, err error) {
	for next, more := []byte(nil), true; more; more = len(next) > 0 {
		page, err := m.temporal.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{
			Query: query, PageSize: pageSize, NextPageToken: next,
		})
		if err != nil {
			return nil, err
		}
		out, next = append(out, page.GetExecutions()...), page.GetNextPageToken()
	}
	return out, nil
}

func (m *meter) countRun(ctx context.Context, run *workflow.WorkflowExecutionInfo, scheduler bool) (counts, error) {
	m.mu.Lock()
	cached, ok := m.closedRuns[run.GetExecution().GetRunId()]
	m.mu.Unlock()
	if ok {
		return cached, nil
	}
	events, err := livefleet.History(ctx, m.temporal, run.GetExecution().GetWorkflowId(), run.GetExecution().GetRunId())
	if err != nil {
		return counts{}, err
	}
	c := counts{Actions: actionsOf(events, scheduler), Events: float64(len(events))}
	// The run was listed before its history was read, so that of a closed run is complete.
	if run.GetStatus() != enums.WORKFLOW_EXECUTION_STATUS_RUNNING {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.closedRuns[run.GetExecution().GetRunId()] = c
	}
	return c, nil
}

// actions returns the namespace's action metric by action type.
func (m *meter) actions(ctx context.Context) (map[string]float64, error) {
	const namespace, counter = "default", "action"
	address := "http://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(m.port)) + "/metrics"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	response, err := ownhttp.Client.Do(request)
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", address, response.Status)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(response.Body)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", address, err)
	}
	out := map[string]float64{}
	for name, family := range families {
		if strings.TrimSuffix(name, "_total") != counter { // a later server version may add the suffix
			continue
		}
		for _, metric := range family.GetMetric() {
			labels := map[string]string{}
			for _, l := range metric.GetLabel() {
				labels[l.GetName()] = l.GetValue()
			}
			if labels["namespace"] == namespace {
				out[labels["action_type"]] += metric.GetCounter().GetValue()
			}
		}
	}
	if len(out) == 0 {
		return nil, fmt.Errorf("%s: the server has no counter %q for namespace %s", address, counter, namespace)
	}
	return out, nil
}
