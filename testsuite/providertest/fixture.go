package providertest

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// fixture holds the provider and the state of one running row.
type fixture struct {
	T
	suite   Suite
	p       providers.Provider
	profile providers.Profile
	hostT   *testing.T // passed to the Suite's hooks
	uids    []string   // instances to clean up
}

// callTimeout stops a hung call. A blocking Create may take up to five minutes.
const callTimeout = 6 * time.Minute

func newFixture(t T, host *testing.T, suite Suite) *fixture {
	t.Helper()
	f := &fixture{T: t, suite: suite.withDefaults(), hostT: host, p: suite.New(host)}
	require.NotEmpty(t, suite.Installation, "Suite.Installation is required")
	f.profile = profileOf(t, f.p)
	t.Cleanup(f.cleanUp)
	return f
}

func profileOf(t T, p providers.Provider) providers.Profile {
	t.Helper()
	profiler, ok := providers.As[providers.Profiler](p)
	require.True(t, ok, "a provider under test must be a providers.Profiler")
	return profiler.Profile()
}

// specMark is a typical mark of 328 bytes, which is more than a label holds on most clouds.
const specMark = `{"placement":{"region":"us-central1","machineType":"e2-small"},"port":3128,` +
	`"cloudInit":{"inline":"sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08"},` +
	`"cloudInitSHA256":"9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08",` +
	`"specHash":"v1:5d41402abc4b2a76b9719d911017c592","pool":"news-crawler"}`

// request returns a request with a random UID and registers it for cleanup.
func (f *fixture) request() providers.CreateRequest {
	uid := "providertest-" + rand.Text()
	f.uids = append(f.uids, uid)
	req := providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: f.suite.Installation,
		Owner:    providers.Owner("providertest", "proxy-of-a-row"),
		SpecMark: specMark,
		Port:     3128,
	}
	if f.suite.Request != nil {
		f.suite.Request(f.hostT, &req)
	}
	return req
}

func (f *fixture) requests(n int) []providers.CreateRequest {
	out := make([]providers.CreateRequest, n)
	for i := range out {
		out[i] = f.request()
	}
	return out
}

func (f *fixture) callContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(f.Context(), callTimeout)
}

func (f *fixture) create(req providers.CreateRequest) string {
	f.Helper()
	ctx, cancel := f.callContext()
	defer cancel()
	id, err := f.p.Create(ctx, req)
	require.NoError(f, err)
	return id
}

// createNew creates an instance and returns its request and ID.
func (f *fixture) createNew() (providers.CreateRequest, string) {
	f.Helper()
	req := f.request()
	return req, f.create(req)
}

// tryGet calls Get without failing the row on error.
func (f *fixture) tryGet(p providers.Provider, id string) (*providers.Instance, error) {
	ctx, cancel := f.callContext()
	defer cancel()
	return p.Get(ctx, id)
}

func (f *fixture) get(id string) providers.Instance {
	f.Helper()
	found, err := f.tryGet(f.p, id)
	require.NoError(f, err)
	require.NotNil(f, found, "Get returned neither an instance nor an error")
	return *found
}

func (f *fixture) delete(id string) {
	f.Helper()
	ctx, cancel := f.callContext()
	defer cancel()
	require.NoError(f, f.p.Delete(ctx, id))
}

func (f *fixture) list() []providers.Instance {
	f.Helper()
	ctx, cancel := f.callContext()
	defer cancel()
	all, err := f.p.ListByTag(ctx)
	require.NoError(f, err)
	return all
}

func (f *fixture) listByUID(uid string) []providers.Instance {
	f.Helper()
	return slices.DeleteFunc(f.list(), func(i providers.Instance) bool { return i.UID != uid })
}

// eventually polls until done returns true, and fails the row after timeout.
func (f *fixture) eventually(timeout time.Duration, description string, done func() bool) {
	f.Helper()
	deadline := time.NewTimer(timeout)
	defer deadline.Stop()
	poll := time.NewTicker(f.suite.Poll)
	defer poll.Stop()
	for !done() {
		select {
		case <-poll.C:
		case <-deadline.C:
			require.Fail(f, "timed out", "expected within %s: %s", timeout, description)
		}
	}
}

// waitRunning polls until the instance is Running, passing every result to observe.
func (f *fixture) waitRunning(id string, observe func(providers.Instance)) providers.Instance {
	f.Helper()
	var last providers.Instance
	f.eventually(f.suite.RunningWithin, "the instance runs", func() bool {
		last = f.get(id)
		observe(last)
		return last.State == providers.StateRunning
	})
	return last
}

// waitGone polls until Get returns NotFound, passing every instance to observe. The only other
// error allowed is Transient.
func (f *fixture) waitGone(id string, observe func(providers.Instance)) {
	f.Helper()
	f.eventually(f.suite.GoneWithin, "Get returns NotFound", func() bool {
		found, err := f.tryGet(f.p, id)
		switch {
		case err == nil:
			observe(*found)
		case !errors.Is(err, providers.ErrNotFound):
			require.ErrorIs(f, err, providers.ErrTransient, "Get during deletion")
		}
		return errors.Is(err, providers.ErrNotFound)
	})
}

func ignoreInstance(providers.Instance) {}

// cleanUp deletes the row's instances, retrying until none is listed.
func (f *fixture) cleanUp() {
	ctx, cancel := f.cleanupContext()
	defer cancel()
	poll := time.NewTicker(f.suite.Poll)
	defer poll.Stop()
	for remaining := f.deleteListed(ctx); remaining != nil; remaining = f.deleteListed(ctx) {
		select {
		case <-poll.C:
		case <-ctx.Done():
			assert.Fail(f, "cleanup failed", "%v", remaining)
			return
		}
	}
}

// cleanupContext returns a context that outlives the test's own.
func (f *fixture) cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(f.Context()), f.suite.GoneWithin)
}

// deleteListed deletes the row's listed instances. It returns nil only if there were none.
func (f *fixture) deleteListed(ctx context.Context) error {
	all, err := f.p.ListByTag(ctx)
	if err != nil {
		return err
	}
	var remaining error
	for _, i := range all {
		if slices.Contains(f.uids, i.UID) {
			remaining = errors.Join(errors.New("instance "+i.ID), f.p.Delete(ctx, i.ID))
			_, _ = f.p.Get(ctx, i.ID) // some fake backends advance only when polled
		}
	}
	return remaining
}
