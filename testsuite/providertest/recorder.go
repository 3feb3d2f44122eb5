package providertest

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// T is the subset of *testing.T that a row uses.
type T interface {
	require.TestingT
	Context() context.Context
	Cleanup(cleanup func())
	Helper()
}

// recorder is a T that records failures without failing the test.
type recorder struct {
	ctx context.Context //nolint:containedctx // mirrors testing.T

	mu       sync.Mutex
	failures []string
	cleanups []func()
}

// record runs row and returns its failures. It ignores failures during cleanup, which are
// expected from a broken provider.
func record(t *testing.T, row func(*recorder)) []string {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	r := &recorder{ctx: ctx}
	runInGoroutine(func() { row(r) })
	cancel()
	r.mu.Lock()
	failures, cleanups := slices.Clone(r.failures), r.cleanups
	r.mu.Unlock()
	for _, cleanup := range slices.Backward(cleanups) {
		runInGoroutine(cleanup)
	}
	return failures
}

// runInGoroutine runs f and waits for it, so that FailNow does not exit the caller's goroutine.
func runInGoroutine(f func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	<-done
}

// Errorf records a failure.
func (r *recorder) Errorf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures = append(r.failures, fmt.Sprintf(format, args...))
}

// FailNow stops the row.
func (r *recorder) FailNow() { runtime.Goexit() }

// Context returns a context that is cancelled before the cleanups run.
func (r *recorder) Context() context.Context { return r.ctx }

// Cleanup registers f to run after the row, in reverse order.
func (r *recorder) Cleanup(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cleanups = append(r.cleanups, f)
}

// Helper is a no-op.
func (r *recorder) Helper() {}
