package providertest

import (
	"context"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func contextRows() []Row {
	return []Row{
		{
			Name: "EndedContextReturnsAtOnce", Section: "1.5", run: endedContextReturnsAtOnce,
			Breaks: "worker shutdown waits for the activities, then abandons them",
		},
		{
			Name: "CancelledCallReturns", Section: "1.5", Needs: "Lab.Stall", run: cancelledCallReturns,
			Breaks: "hung calls use up the activity slots",
		},
		{
			Name: "EverythingAtOnce", Section: "1.2", run: everythingAtOnce,
			Breaks: "concurrent calls from workflows, GC and health rounds fail",
		},
	}
}

// call is a Provider method bound to its arguments.
type call struct {
	op  string
	run func(context.Context) error
}

// calls returns the four Provider methods bound to one instance, with Delete last.
func (f *fixture) calls(req providers.CreateRequest, id string) []call {
	return []call{
		{providers.OpCreate, func(ctx context.Context) error { _, err := f.p.Create(ctx, req); return err }},
		{providers.OpGet, func(ctx context.Context) error { _, err := f.p.Get(ctx, id); return err }},
		{providers.OpList, func(ctx context.Context) error { _, err := f.p.ListByTag(ctx); return err }},
		{providers.OpDelete, func(ctx context.Context) error { return f.p.Delete(ctx, id) }},
	}
}

// callPromptly runs c and fails the row if it takes longer than Suite.PromptWithin.
func (f *fixture) callPromptly(ctx context.Context, c call) error {
	f.Helper()
	result := make(chan error, 1)
	go func() { result <- c.run(ctx) }()
	return f.awaitResult(c.op, result)
}

func (f *fixture) awaitResult(op string, result <-chan error) error {
	f.Helper()
	timeout := time.NewTimer(f.suite.PromptWithin)
	defer timeout.Stop()
	select {
	case err := <-result:
		return err
	case <-timeout.C:
		require.Fail(f, "call did not return", "%s did not return within %s of cancellation", op, f.suite.PromptWithin)
		return nil
	}
}

func endedContextReturnsAtOnce(f *fixture) {
	_, id := f.createNew()
	cancelled, cancel := context.WithCancel(f.Context())
	cancel()
	expired, cancel := context.WithDeadline(f.Context(), time.Now().Add(-time.Second))
	defer cancel()
	for _, ctx := range []context.Context{cancelled, expired} {
		for _, c := range f.calls(f.request(), id) {
			f.requireError(f.callPromptly(ctx, c), c.op, providers.ErrTransient)
		}
	}
	require.False(f, f.get(id).Deleting, "a cancelled call deleted the instance")
}

func cancelledCallReturns(f *fixture) {
	_, id := f.createNew()
	calls := f.calls(f.request(), id)
	release := f.suite.Lab.Stall(f.hostT, f.p)
	defer release()
	for _, c := range calls {
		ctx, cancel := context.WithCancel(f.Context())
		result := make(chan error, 1)
		go func() { result <- c.run(ctx) }()
		select {
		case err := <-result:
			require.Fail(f, "call returned early", "%s returned while the backend was stalled: %v", c.op, err)
		case <-time.After(f.suite.Poll):
		}
		cancel()
		f.requireError(f.awaitResult(c.op, result), c.op, providers.ErrTransient)
	}
}

func everythingAtOnce(f *fixture) {
	var all sync.WaitGroup
	errs := make(chan error, concurrency*lifecycleCalls)
	for _, req := range f.requests(concurrency) {
		all.Go(func() { f.runLifecycle(req, errs) })
	}
	all.Wait()
	close(errs)
	for err := range errs {
		require.NoError(f, err)
	}
}

// lifecycleCalls is the number of results that runLifecycle sends.
const lifecycleCalls = 3*3 + 2

// runLifecycle creates, reads, lists and deletes one instance, and sends every result to errs.
func (f *fixture) runLifecycle(req providers.CreateRequest, errs chan<- error) {
	ctx, cancel := f.callContext()
	defer cancel()
	for range 3 {
		id, err := f.p.Create(ctx, req)
		errs <- err
		_, err = f.p.Get(ctx, id)
		errs <- err
		_, err = f.p.ListByTag(ctx)
		errs <- err
	}
	id, err := f.p.Create(ctx, req)
	errs <- err
	errs <- f.p.Delete(ctx, id)
}
