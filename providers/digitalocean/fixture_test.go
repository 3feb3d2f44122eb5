package digitalocean_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/digitalocean/godo"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

const (
	providerName = "digitalocean"
	installation = "test"
	client       = "203.0.113.7"
	port         = 3128
)

// clock is shared by the providers and their team. It moves only when it is advanced or slept on.
type clock struct {
	start  time.Time
	offset atomic.Int64
}

func (c *clock) now() time.Time { return c.start.Add(time.Duration(c.offset.Load())) }

func (c *clock) advance(d time.Duration) { c.offset.Add(int64(d)) }

// sleep advances the clock instead of waiting, so concurrent sleeps add up.
func (c *clock) sleep(ctx context.Context, d time.Duration) error {
	if ctx.Err() == nil {
		c.advance(d)
	}
	return ctx.Err()
}

// fixture is a fake team and a provider for it.
type fixture struct {
	*dofake.Server
	t     *testing.T
	clock *clock
	cfg   digitalocean.Config
	p     *digitalocean.Provider

	writes atomic.Int32 // requests other than GET that succeeded

	mu         sync.Mutex
	operations []string
}

// newFixture returns a fixture whose time passes only when the test advances it or a provider sleeps.
func newFixture(t *testing.T, opts dofake.Options) *fixture {
	t.Helper()
	f := &fixture{t: t, clock: &clock{start: time.Now().Truncate(time.Second)}}
	validate, observe := description.Validator(t), opts.Observe
	opts.Now = f.clock.now
	opts.Observe = func(e dofake.Exchange) {
		validate(e)
		if observe != nil {
			observe(e)
		}
		if e.Request.Method != http.MethodGet && e.Status < http.StatusBadRequest {
			f.writes.Add(1)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		f.operations = append(f.operations, e.Request.Pattern)
	}
	f.Server = dofake.New(t, opts)
	f.cfg = digitalocean.Config{Endpoint: f.URL, CredentialsFile: f.TokenFile, SourceRanges: []string{client + "/32"}}
	f.p = f.open(installation)
	return f
}

// open returns another provider, as in another worker or after a restart.
func (f *fixture) open(installation string) *digitalocean.Provider {
	f.t.Helper()
	return f.openAs(providerName, installation)
}

func (f *fixture) openAs(name, installation string) *digitalocean.Provider {
	f.t.Helper()
	p, err := digitalocean.New(f.t.Context(), name, installation, f.cfg)
	require.NoError(f.t, err)
	p.SetClock(f.clock.now, f.clock.sleep)
	f.t.Cleanup(func() { require.NoError(f.t, p.Close()) })
	return p
}

// configure replaces the provider by one with changed settings.
func (f *fixture) configure(change func(*digitalocean.Config)) {
	f.t.Helper()
	change(&f.cfg)
	f.p = f.open(installation)
}

// answer lets handler respond to the requests for a path, in place of the API.
func (f *fixture) answer(path string, handler http.HandlerFunc) (restore func()) {
	return f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == path {
			handler(w, r)
		} else {
			f.Faults.Next.ServeHTTP(w, r)
		}
	})
}

// sent returns the operations since the last call.
func (f *fixture) sent() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	operations := f.operations
	f.operations = nil
	return operations
}

// console returns a client for changes that a user makes outside the provider.
func (f *fixture) console() *godo.Client { return newClient(f.t, f.cfg) }

func newClient(t *testing.T, cfg digitalocean.Config) *godo.Client {
	t.Helper()
	token, err := os.ReadFile(cfg.CredentialsFile)
	require.NoError(t, err)
	api, err := godo.New(new(http.Client), godo.SetBaseURL(cfg.Endpoint),
		godo.SetRequestHeaders(map[string]string{"Authorization": "Bearer " + strings.TrimSpace(string(token))}))
	require.NoError(t, err)
	return api
}

func isCreate(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == "/v2/droplets"
}

// loseCreateResponses drops the connection after the API has created a Droplet.
func (f *fixture) loseCreateResponses() (heal func()) {
	return f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if isCreate(r) {
			f.Faults.Next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		f.Faults.Next.ServeHTTP(w, r)
	})
}

func request(name string) providers.CreateRequest {
	return providers.CreateRequest{Name: name, UID: "uid-" + name, Attempt: 1, Installation: installation, Port: port}
}

func (f *fixture) create(req providers.CreateRequest) string {
	f.t.Helper()
	id, err := f.p.Create(f.t.Context(), req)
	require.NoError(f.t, err)
	return id
}

func (f *fixture) createError(req providers.CreateRequest) error {
	_, err := f.p.Create(f.t.Context(), req)
	return err
}

func (f *fixture) get(id string) providers.Instance {
	f.t.Helper()
	inst, err := f.p.Get(f.t.Context(), id)
	require.NoError(f.t, err)
	return *inst
}

// running polls as the workflow does, until the instance runs.
func (f *fixture) running(id string) providers.Instance {
	f.t.Helper()
	for range 30 {
		if inst := f.get(id); inst.State == providers.StateRunning {
			return inst
		}
		f.clock.advance(10 * time.Second)
	}
	require.FailNow(f.t, "the instance does not run", "%+v", f.get(id))
	return providers.Instance{}
}

func (f *fixture) getError(id string) error {
	_, err := f.p.Get(f.t.Context(), id)
	return err
}

func (f *fixture) delete(id string) {
	f.t.Helper()
	require.NoError(f.t, f.p.Delete(f.t.Context(), id))
}

func (f *fixture) list() []providers.Instance {
	f.t.Helper()
	all, err := f.p.ListByTag(f.t.Context())
	require.NoError(f.t, err)
	return all
}
