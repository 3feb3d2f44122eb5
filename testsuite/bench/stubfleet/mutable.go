package stubfleet

import (
	"context"
	"fmt"
	"time"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"golang.org/x/sync/errgroup"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// changeUpdate is the update that publishes a new condition message.
const changeUpdate = "change"

// Mutable is a set of stub proxies that publish changes as real ones do. The caller must close
// it.
type Mutable struct {
	server   *Server
	proxies  []v1.Proxy
	worker   worker.Worker
	revision int
}

// mutableWorkflow publishes p at the start and after each update. It never completes.
func mutableWorkflow(ctx workflow.Context, p v1.Proxy) error {
	publish := func(ctx workflow.Context) error {
		if err := workflow.UpsertMemo(ctx, map[string]any{proxy.MemoProxy: p}); err != nil {
			return err
		}
		return workflow.UpsertTypedSearchAttributes(ctx, attrChanged.ValueSet(workflow.Now(ctx)))
	}
	err := workflow.SetUpdateHandler(ctx, changeUpdate, func(ctx workflow.Context, message string) error {
		p.Status.Conditions[0].Message = message
		return publish(ctx)
	})
	if err == nil {
		err = publish(ctx)
	}
	if err != nil {
		return err
	}
	return workflow.Await(ctx, func() bool { return false })
}

// AddMutable starts proxies that can be updated, and a worker for them.
func (s *Server) AddMutable(ctx context.Context, proxies []v1.Proxy) (*Mutable, error) {
	m := &Mutable{server: s, proxies: proxies, worker: worker.New(s.Temporal, Queue, worker.Options{})}
	m.worker.RegisterWorkflowWithOptions(mutableWorkflow, workflow.RegisterOptions{Name: proxy.WorkflowType})
	m.worker.RegisterWorkflowWithOptions(emptyWorkflow, workflow.RegisterOptions{Name: emptyType})
	if err := m.worker.Start(); err != nil {
		return nil, err
	}
	err := m.forEach(ctx, func(ctx context.Context, p v1.Proxy) error {
		_, err := s.Temporal.ExecuteWorkflow(ctx, client.StartWorkflowOptions{
			ID: workflowID(p), TaskQueue: Queue, TypedSearchAttributes: searchAttributes(p),
			Memo: map[string]any{proxy.MemoProxy: p},
		}, proxy.WorkflowType, p)
		return err
	})
	if err != nil {
		m.Close()
	}
	return m, err
}

// Update changes every proxy and returns once the changes are published.
func (m *Mutable) Update(ctx context.Context) error {
	m.revision++
	message := fmt.Sprintf("running, status revision %d", m.revision)
	return m.forEach(ctx, func(ctx context.Context, p v1.Proxy) error {
		h, err := m.server.Temporal.UpdateWorkflow(ctx, client.UpdateWorkflowOptions{
			WorkflowID: workflowID(p), UpdateName: changeUpdate, Args: []any{message},
			WaitForStage: client.WorkflowUpdateStageCompleted,
		})
		if err != nil {
			return err
		}
		return h.Get(ctx, nil)
	})
}

const emptyType = "Round"

func emptyWorkflow(workflow.Context) error { return nil }

// CompleteWorkflow runs an empty workflow, standing in for a fleet's schedules. The watch cache
// estimates the server's time from the last closed workflow.
func (m *Mutable) CompleteWorkflow(ctx context.Context) error {
	options := client.StartWorkflowOptions{ID: "round", TaskQueue: Queue}
	run, err := m.server.Temporal.ExecuteWorkflow(ctx, options, emptyType)
	if err != nil {
		return err
	}
	return run.Get(ctx, nil)
}

// Close stops the worker.
func (m *Mutable) Close() { m.worker.Stop() }

func (m *Mutable) forEach(ctx context.Context, do func(context.Context, v1.Proxy) error) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for _, p := range m.proxies {
		group.Go(func() error { return do(groupCtx, p) })
	}
	return group.Wait()
}

func workflowID(p v1.Proxy) string { return proxy.WorkflowID(p.Metadata.Namespace, p.Metadata.Name) }

var attrChanged = temporal.NewSearchAttributeKeyTime("ProxyChanged")

// Lookback is how long the watch cache keeps re-reading a change. Benchmarks wait this long
// after setup.
const Lookback = time.Minute
