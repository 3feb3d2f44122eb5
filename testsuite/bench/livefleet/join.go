package livefleet

import (
	"context"
	"errors"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
)

// Endpoint identifies an existing Temporal server and namespace.
type Endpoint struct{ Address, Namespace string }

// Join starts an in-process worker on an existing server. The result's Server is nil, and its
// workflows stay on the server after Close.
func Join(ctx context.Context, endpoint Endpoint, o Options) (_ *Fleet, err error) {
	f := &Fleet{stop: func() {}}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close())
		}
	}()
	if f.Temporal, err = dial(ctx, endpoint.Address, endpoint.Namespace); err != nil {
		return nil, err
	}
	f.Client = fleet.New(f.Temporal, Installation)
	if endpoint.Namespace == "" {
		endpoint.Namespace = client.DefaultNamespace
	}
	if err := f.prepare(ctx, endpoint.Namespace); err != nil {
		return nil, err
	}
	f.stop, err = StartWorker(ctx, f.Temporal, o)
	return f, err
}

const (
	namespaceTimeout = time.Minute
	retryInterval    = 500 * time.Millisecond
)

// prepare registers the search attributes and the installation. It retries until every Temporal
// service knows the namespace.
func (f *Fleet) prepare(ctx context.Context, namespace string) error {
	ctx, cancel := context.WithTimeout(ctx, namespaceTimeout)
	defer cancel()
	for {
		err := errors.Join(f.EnsureSearchAttributes(ctx, namespace), f.EnsureInstallation(ctx))
		if _, unknown := errors.AsType[*serviceerror.NamespaceNotFound](err); !unknown {
			return err
		}
		if sleep.For(ctx, retryInterval) != nil {
			return err
		}
	}
}

// dial connects without compression, as the production worker does.
func dial(ctx context.Context, address, namespace string) (client.Client, error) {
	return client.DialContext(ctx, client.Options{
		HostPort: address, Namespace: namespace, Logger: devserver.Quiet(),
		ConnectionOptions: client.ConnectionOptions{GrpcCompression: &client.GrpcCompressionNone{}},
	})
}

// ProductionOptions returns the concurrency settings of a worker without a memory limit.
func ProductionOptions() worker.Options {
	const maxPollers, tasks = 16, 200
	pollers := worker.NewPollerBehaviorAutoscaling(worker.PollerBehaviorAutoscalingOptions{
		MaximumNumberOfPollers: maxPollers,
	})
	return worker.Options{
		MaxConcurrentActivityExecutionSize: tasks, MaxConcurrentWorkflowTaskExecutionSize: tasks,
		WorkflowTaskPollerBehavior: pollers, ActivityTaskPollerBehavior: pollers,
	}
}
