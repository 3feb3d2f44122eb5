package server_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net/http/httptest"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

var _ server.Fleet = (*fleet.Client)(nil)

var epoch = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// fakeFleet is an in-memory Fleet with fault injection.
type fakeFleet struct {
	mu          sync.Mutex
	proxies     map[string]v1.Proxy
	fail        error // returned by every call
	hang        bool  // every call blocks until its context is done
	hangErr     error // replaces the context's error after a hang
	panicValue  any
	ids         []string
	reasons     []string
	lists       []string
	leftBehind  []string // names passed to LeaveBehind
	actions     []string // "action: reason"
	events      []v1.Event
	lastTimeout time.Duration
	checks      map[string]v1.ProviderCheck
	checkCalls  int
	firstCheck  time.Time
	orphans     v1.Collection
	batches     []feedbackmsg.Batch
	bans        feedbackmsg.Snapshot

	revision int64 // returned by Follow

	fakePools
}

func newFleet(proxies ...v1.Proxy) *fakeFleet {
	f := &fakeFleet{proxies: map[string]v1.Proxy{}}
	for _, p := range proxies {
		f.proxies[p.Metadata.Namespace+"/"+p.Metadata.Name] = p
	}
	return f
}

// set mutates the fleet under its lock.
func (f *fakeFleet) set(change func(*fakeFleet)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change(f)
}

// enter applies the injected faults. If it returns nil, the caller must unlock mu.
func (f *fakeFleet) enter(ctx context.Context) error {
	f.mu.Lock()
	if deadline, bounded := ctx.Deadline(); bounded {
		f.lastTimeout = time.Until(deadline)
	}
	switch {
	case f.panicValue != nil:
		defer f.mu.Unlock()
		panic(f.panicValue)
	case f.hang:
		hangErr := f.hangErr
		f.mu.Unlock()
		<-ctx.Done()
		return cmp.Or(hangErr, ctx.Err())
	case f.fail != nil:
		defer f.mu.Unlock()
		return f.fail
	}
	return nil
}

func (f *fakeFleet) Apply(
	ctx context.Context, p v1.Proxy, r fleet.Request,
) (v1.Proxy, bool, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Proxy{}, false, err
	}
	defer f.mu.Unlock()
	key := p.Metadata.Namespace + "/" + p.Metadata.Name
	old, exists := f.proxies[key]
	if err := checkGeneration(old, exists, r); err != nil {
		return v1.Proxy{}, false, err
	}
	if exists && old.Spec.Provider != p.Spec.Provider {
		return v1.Proxy{}, false, &fleet.ConflictError{
			Field: "spec.provider", Value: p.Spec.Provider, Problem: `cannot change from "` + old.Spec.Provider + `"`,
		}
	}
	restored, err := p.Spec.Restored(old.Spec)
	if err != nil {
		return v1.Proxy{}, false, err
	}
	p.Spec = restored
	f.ids = append(f.ids, r.ID)
	p.Metadata.UID, p.Metadata.Generation, p.Metadata.CreatedAt = "uid-"+p.Metadata.Name, old.Metadata.Generation+1, epoch
	p.Status = old.Status
	if exists && reflect.DeepEqual(p.Spec, old.Spec) { // nothing for the workflow to act on
		if maps.Equal(p.Metadata.Labels, old.Metadata.Labels) {
			p.Metadata.Generation--
		} else {
			p.Status.ObservedGeneration++
		}
	}
	if !exists {
		p.Status = v1.ProxyStatus{Phase: v1.PhasePending, Since: epoch}
	}
	f.proxies[key] = p
	return p, !exists, nil
}

func (f *fakeFleet) Get(ctx context.Context, namespace, name string) (v1.Proxy, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Proxy{}, err
	}
	defer f.mu.Unlock()
	p, exists := f.proxies[namespace+"/"+name]
	if !exists {
		return v1.Proxy{}, fleet.ErrNotFound
	}
	return p, nil
}

func (f *fakeFleet) Delete(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	p, err := f.Get(ctx, namespace, name)
	if err == nil {
		err = checkGeneration(p, true, r)
	}
	if err != nil {
		return v1.Proxy{}, err
	}
	f.set(func(f *fakeFleet) { f.reasons = append(f.reasons, reason) })
	p.Status.Phase = v1.PhaseDeleting
	return p, nil
}

func (f *fakeFleet) LeaveBehind(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	p, err := f.Delete(ctx, namespace, name, reason, r)
	if err == nil {
		f.set(func(f *fakeFleet) { f.leftBehind = append(f.leftBehind, name) })
	}
	return p, err
}

func (f *fakeFleet) Replace(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	return f.act(ctx, namespace, name, "replace: "+reason, r, func(p *v1.Proxy) error {
		if p.Status.Phase == v1.PhasePending {
			return &fleet.ConflictError{Field: "status.providerID", Problem: "is empty: there is no instance to replace"}
		}
		p.Status.Phase = v1.PhaseReplacing
		return nil
	})
}

func (f *fakeFleet) Retry(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	return f.act(ctx, namespace, name, "retry: "+reason, r, func(*v1.Proxy) error { return nil })
}

func (f *fakeFleet) Hold(
	ctx context.Context, namespace, name string, h v1.Hold, r fleet.Request,
) (v1.Proxy, error) {
	return f.act(ctx, namespace, name, "hold "+string(h.For)+": "+h.Reason, r, func(p *v1.Proxy) error {
		p.Status.Held = true
		return nil
	})
}

func (f *fakeFleet) Resume(
	ctx context.Context, namespace, name, reason string, r fleet.Request,
) (v1.Proxy, error) {
	return f.act(ctx, namespace, name, "resume: "+reason, r, func(p *v1.Proxy) error {
		p.Status.Held = false
		return nil
	})
}

func (f *fakeFleet) act(
	ctx context.Context, namespace, name, action string, r fleet.Request, change func(*v1.Proxy) error,
) (v1.Proxy, error) {
	p, err := f.Get(ctx, namespace, name)
	if err == nil {
		err = errors.Join(checkGeneration(p, true, r), change(&p))
	}
	if err != nil {
		return v1.Proxy{}, err
	}
	f.set(func(f *fakeFleet) {
		f.actions, f.ids = append(f.actions, action), append(f.ids, r.ID)
		f.proxies[namespace+"/"+name] = p
	})
	return p, nil
}

func checkGeneration(p v1.Proxy, exists bool, r fleet.Request) error {
	switch want := r.IfGeneration; {
	case want == 0 || exists && want == p.Metadata.Generation:
		return nil
	case !exists:
		return fleet.ErrNotFound
	default:
		return &fleet.ConflictError{
			Field: "metadata.generation", Value: strconv.FormatInt(p.Metadata.Generation, 10), Problem: "does not match",
		}
	}
}

func (f *fakeFleet) Timeline(ctx context.Context, namespace, name string) ([]v1.Event, error) {
	if _, err := f.Get(ctx, namespace, name); err != nil {
		return nil, err
	}
	return f.events, nil
}

func (f *fakeFleet) List(ctx context.Context, namespace string) ([]v1.Proxy, error) {
	f.set(func(f *fakeFleet) { f.lists = append(f.lists, namespace) })
	if err := f.enter(ctx); err != nil {
		return nil, err
	}
	defer f.mu.Unlock()
	var found []v1.Proxy
	for _, p := range f.proxies {
		if namespace == "" || namespace == p.Metadata.Namespace {
			found = append(found, p)
		}
	}
	return found, nil
}

func (f *fakeFleet) Follow(ctx context.Context) (fleetview.Listing, error) {
	proxies, err := f.List(ctx, "")
	slices.SortFunc(proxies, func(a, b v1.Proxy) int {
		return cmp.Or(cmp.Compare(a.Metadata.Namespace, b.Metadata.Namespace), cmp.Compare(a.Metadata.Name, b.Metadata.Name))
	})
	return fleetview.NewListing(proxies, f.revision), err
}

func (f *fakeFleet) SendFeedback(ctx context.Context, b feedbackmsg.Batch) error {
	if err := f.enter(ctx); err != nil {
		return err
	}
	defer f.mu.Unlock()
	f.batches = append(f.batches, b)
	return nil
}

func (f *fakeFleet) Bans(ctx context.Context, _ int64) (feedbackmsg.Snapshot, error) {
	if err := f.enter(ctx); err != nil {
		return feedbackmsg.Snapshot{}, err
	}
	defer f.mu.Unlock()
	return f.bans, nil
}

func (f *fakeFleet) Ready(ctx context.Context) error {
	if err := f.enter(ctx); err != nil {
		return err
	}
	f.mu.Unlock()
	return nil
}

// fakeClock is a Clock that tests advance and tick manually.
type fakeClock struct {
	mu     sync.Mutex
	now    time.Time
	ticks  chan time.Time
	others map[time.Duration]chan time.Time
}

func newClock() *fakeClock {
	return &fakeClock{now: epoch, ticks: make(chan time.Time), others: map[time.Duration]chan time.Time{}}
}

func (c *fakeClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// Ticker returns one channel per period. The one-second ticker drives the view's refresh.
func (c *fakeClock) Ticker(period time.Duration) (<-chan time.Time, func()) {
	if period == time.Second {
		return c.ticks, func() {}
	}
	return c.ticker(period), func() {}
}

func (c *fakeClock) ticker(period time.Duration) chan time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.others[period] == nil {
		c.others[period] = make(chan time.Time)
	}
	return c.others[period]
}

func (c *fakeClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// running returns a healthy, running proxy.
func running(namespace, name, ip string) v1.Proxy {
	healthy := true
	return v1.Proxy{
		Metadata: v1.Metadata{
			Namespace: namespace, Name: name, UID: "uid-" + name, Generation: 1,
			Labels: map[string]string{"team": "crawlers"}, CreatedAt: epoch,
		},
		Spec: v1.ProxySpec{
			Provider: "gcp", Placement: v1.Placement{Region: "europe-west1", Zone: "europe-west1-b"}, Port: 3128,
			CloudInit: v1.CloudInit{SecretRef: &v1.SecretRef{Name: "squid", Key: "user-data"}},
		},
		Status: v1.ProxyStatus{
			Phase: v1.PhaseRunning, ProviderID: "europe-west1-b/proxy-x", IP: ip, EgressIP: ip,
			Healthy: &healthy, ObservedGeneration: 1, SpecHash: "v1:00ff", Since: epoch, InstanceCreatedAt: epoch,
			Conditions: []v1.Condition{{
				Type: v1.ConditionProvisioned, Status: v1.ConditionTrue, Reason: v1.ReasonCreated,
				Message: "running with an address", LastTransitionTime: epoch,
			}},
		},
	}
}

func (f *fakeFleet) LastChecks(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error) {
	if err := f.enter(ctx); err != nil {
		return time.Time{}, nil, err
	}
	defer f.mu.Unlock()
	f.checkCalls++
	if f.checks == nil && !f.firstCheck.IsZero() {
		return time.Time{}, nil, &fleet.FirstRunError{Schedule: "provider-check", At: f.firstCheck}
	}
	if f.checks == nil {
		return time.Time{}, nil, fleet.ErrNoRun
	}
	return epoch.Add(time.Minute), f.checks, nil
}

func (f *fakeFleet) LastCollection(ctx context.Context) (v1.Collection, error) {
	if err := f.enter(ctx); err != nil {
		return v1.Collection{}, err
	}
	defer f.mu.Unlock()
	return f.orphans, nil
}

// fixture is a server with its fakes.
type fixture struct {
	tls       *tls.Config // nil for plain HTTP
	fleet     *fakeFleet
	clock     *fakeClock
	log       *output.Log
	providers *v1.ProviderList // nil for no providers file
	server    *server.Server
	keys      server.Keys // nil for no authentication
}

// sampleProviders returns two providers, one of which survived a reload unchanged.
func sampleProviders() *v1.ProviderList {
	return &v1.ProviderList{
		Configuration: v1.ProviderConfiguration{
			State: v1.ConfigurationLoaded, File: "providers.yaml", LoadedAt: epoch.Add(time.Second),
		},
		Items: []v1.Provider{
			{Name: "gcp", Type: "gcp", LoadedAt: epoch.Add(time.Second)},
			{
				Name: "local", Type: "local", LoadedAt: epoch,
				Profile: map[string]string{"quota": "absent", "readiness": "immediate"},
			},
		},
	}
}

func newFixture(proxies ...v1.Proxy) *fixture { return newFixtureWithKeys(nil, proxies...) }

func newFixtureWithKeys(keys server.Keys, proxies ...v1.Proxy) *fixture {
	s := &fixture{
		fleet: newFleet(proxies...), clock: newClock(), log: new(output.Log), providers: sampleProviders(), keys: keys,
	}
	logger := slog.New(slog.NewJSONHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	s.server = newServer(s.fleet, server.Options{
		Logger: logger, Clock: s.clock, Keys: keys,
		Providers: func() (v1.ProviderList, bool) {
			if s.providers == nil {
				return v1.ProviderList{}, false
			}
			return *s.providers, true
		},
	})
	return s
}

// do calls the handler directly. Headers alternate names and values, and Content-Type defaults
// to JSON.
func (s *fixture) do(t *testing.T, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	return s.doContext(t.Context(), method, target, body, headers...)
}

func (s *fixture) doContext(
	ctx context.Context, method, target, body string, headers ...string,
) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, "http://127.0.0.1/", strings.NewReader(body))
	u, err := url.ParseRequestURI(target) // like net/http, keeps dots and double slashes
	if err != nil {                       // may run outside the test's goroutine
		panic(err)
	}
	r.URL, r.RequestURI = u, target
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
		if headers[i] == "Content-Type" {
			r.Header["Content-Type"] = []string{headers[i+1]}
		}
	}
	resp := httptest.NewRecorder()
	s.server.Handler().ServeHTTP(resp, r)
	return resp
}
