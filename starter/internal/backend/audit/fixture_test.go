package audit_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const interval = 10 * time.Minute

// world is the provider "cloud", a database with the Pool "shop", and the output of an Auditor. A test changes it only
// while the Auditor sleeps.
type world struct {
	spared func() []string

	mu        sync.Mutex
	resources []inventory.Resource
	listErr   error
	afterList func()

	proxies     []v1.Proxy
	ended       map[string]bool // by UID
	staleLists  [][]v1.Proxy    // what the next calls of List return
	databaseErr error
	nextDelay   time.Duration // of the next connection
	sweepErr    error
	sweepResult gc.Result

	adopted, closed []string // names
	sweeps          []gc.Input
	restoreEnded    bool
	out             strings.Builder
}

// instance adds the instance of a proxy, whose name is also its ID and UID. Its Pool is the part before a hyphen.
func (w *world) instance(name string) *inventory.Resource {
	mark := proxy.SpecMark(v1.ProxySpec{Port: 3128}, "")
	if pool, _, isMember := strings.Cut(name, "-"); isMember {
		mark = strings.Replace(mark, "{", `{"pool":"`+pool+`",`, 1)
	}
	w.resources = append(w.resources, inventory.Resource{
		Instance: providers.Instance{ID: name, UID: name, Owner: "default/" + name, SpecMark: mark},
		Provider: registry.Entry{Name: "cloud"},
		Prices:   price.Table{Currency: "USD", Other: providers.Price{Instance: new(365.0 / 12), Address: new(0.0)}},
	})
	return &w.resources[len(w.resources)-1]
}

// proxy adds a running proxy to the database, named as in instance.
func (w *world) proxy(name string) *v1.Proxy {
	p := v1.Proxy{
		Metadata: v1.Metadata{Namespace: "default", Name: name, UID: name}, Spec: v1.ProxySpec{Provider: "cloud"},
		Status: v1.ProxyStatus{Phase: v1.PhaseRunning, ProviderID: name},
	}
	if pool, _, isMember := strings.Cut(name, "-"); isMember {
		p.Metadata.Pool = pool
	}
	w.proxies = append(w.proxies, p)
	return &w.proxies[len(w.proxies)-1]
}

func (w *world) list(context.Context, bool) inventory.Listing {
	w.mu.Lock()
	defer w.mu.Unlock()
	backend := inventory.Backend{Backend: statedir.Backend{Name: "cloud", Current: true}, Err: w.listErr}
	l := inventory.Listing{Backends: []inventory.Backend{backend}}
	if w.listErr == nil {
		l.Resources = slices.Clone(w.resources)
	}
	if w.afterList != nil {
		w.afterList()
	}
	return l
}

// start starts an Auditor as "up" does, and returns the result of its Start. It must be called in a synctest bubble.
func (w *world) start(t *testing.T, opts audit.Options) (known bool) {
	t.Helper()
	opts.List = w.list
	opts.Connect = func(_ context.Context, use func(audit.Database) error) error {
		w.mu.Lock()
		delay := w.nextDelay
		w.nextDelay = 0
		w.mu.Unlock()
		<-time.After(delay)
		w.mu.Lock()
		defer w.mu.Unlock()
		if w.databaseErr != nil {
			return w.databaseErr
		}
		return use(w)
	}
	opts.Interval = func() time.Duration { return interval }
	opts.Logf = func(format string, args ...any) { fmt.Fprintf(&w.out, format+"\n", args...) }
	opts.EndRestore = func() error {
		w.restoreEnded = true
		return nil
	}
	if opts.RecordSecondCopy == nil {
		opts.RecordSecondCopy = func(bool) error { return nil }
	}
	a := audit.New(opts)
	w.spared = a.Spared
	known = a.Start(t.Context(), w.list(t.Context(), false))
	go a.Run(t.Context())
	synctest.Wait()
	return known
}

// after lets d pass, and returns what was printed since the last call.
func (w *world) after(d time.Duration) string {
	w.mu.Lock()     // orders the test's changes before the Auditor's next reads
	w.mu.Unlock()   //nolint:staticcheck // see above
	<-time.After(d) // on the bubble's clock
	synctest.Wait()
	defer w.out.Reset()
	return w.out.String()
}

func (w *world) OpenUIDs(context.Context) (map[string]bool, error) {
	openUIDs := map[string]bool{}
	for _, p := range w.proxies {
		openUIDs[p.Metadata.UID] = true
	}
	return openUIDs, nil
}

func (w *world) Owner(_ context.Context, owner, uid string) (ownership.State, error) {
	for _, p := range w.proxies {
		if "default/"+p.Metadata.Name == owner {
			return ownership.State{Found: true, Running: true, UID: p.Metadata.UID, InstanceID: p.Status.ProviderID}, nil
		}
	}
	return ownership.State{Found: w.ended[uid], Ended: w.ended[uid]}, nil
}

func (w *world) List(context.Context, string) ([]v1.Proxy, error) {
	if len(w.staleLists) == 0 {
		return slices.Clone(w.proxies), nil
	}
	stale := w.staleLists[0]
	w.staleLists = w.staleLists[1:]
	return stale, nil
}

func (w *world) GetPool(_ context.Context, _, name string) (v1.Pool, error) {
	if name != "shop" {
		return v1.Pool{}, fleet.ErrNoPool
	}
	return v1.Pool{}, nil
}

func (w *world) Adopt(ctx context.Context, m adoption.Marks) error {
	if owner, _ := w.Owner(ctx, m.Owner, m.UID); owner.Running {
		return &fleet.ConflictError{Field: "owner mark", Value: m.Owner, Problem: "already has a workflow"}
	}
	name := strings.TrimPrefix(m.Owner, "default/")
	w.proxy(name).Metadata.UID = m.UID
	w.adopted = append(w.adopted, name)
	return nil
}

func (w *world) TerminateMember(_ context.Context, m v1.Metadata, _ string) error {
	w.closed = append(w.closed, m.Name)
	w.proxies = slices.DeleteFunc(w.proxies, func(p v1.Proxy) bool { return p.Metadata.Name == m.Name })
	return nil
}

func (w *world) RunSweep(_ context.Context, _ schedules.Schedule, input, result any) error {
	in, ok := input.(gc.Input)
	if !ok {
		return errors.New("not the input of orphan collection")
	}
	out, ok := result.(*gc.Result)
	if !ok {
		return errors.New("not the result of orphan collection")
	}
	*out = w.sweepResult
	w.sweeps = append(w.sweeps, in)
	return w.sweepErr
}
