package realserver

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/enums/v1"
	"golang.org/x/sync/errgroup"

	adoptionact "github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/activities/ownership"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
	"github.com/egressfleet/egressfleet/workflows/adoption"
	"github.com/egressfleet/egressfleet/workflows/gc"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// sentinel is cloud-init content that must not leak.
const sentinel = "#cloud-config\npassword: hunter2\n"

// loseDatabase simulates a lost database by stopping the worker and switching to a new
// namespace.
func (g *gcFixture) loseDatabase(stop func()) {
	g.t.Helper()
	stop()
	g.isolate()
	g.Client = fleet.New(g.temporal, g.name, fleet.WithTaskQueue(g.queue), fleet.WithDataConverter(g.keys.DataConverter()))
	g.owners = &faultyOwners{Client: g.Client}
	g.activities = g.sweepActivities()
	require.Eventually(g.t, func() bool { // a new namespace takes time to propagate
		return g.EnsureInstallation(g.t.Context()) == nil
	}, waitFor, tick)
	g.startWorker()
}

// adopt runs the workflow once and returns its only report.
func (g *gcFixture) adopt(in adoption.Input) adoptionact.AdoptReport {
	g.t.Helper()
	r, err := g.tryAdopt("", in)
	require.NoError(g.t, err)
	require.Len(g.t, r.Providers, 1)
	require.Nil(g.t, r.Providers[0].Fault)
	return r.Providers[0].AdoptReport
}

func (g *gcFixture) tryAdopt(id string, in adoption.Input) (r adoption.Result, err error) {
	s := schedules.Adoption()
	s.ID = g.name + "-adopt" + id
	if len(in.Providers) == 0 {
		in.Providers = []string{"fake"}
	}
	return r, g.RunSweep(g.t.Context(), s, in, &r)
}

// cloudInitVariants returns an empty, an inline and a secret cloud-init, with their digests.
func cloudInitVariants() (all [3]v1.CloudInit, digests [3]string) {
	const secret = "token: hunter3"
	return [3]v1.CloudInit{{}, {Inline: sentinel}, {SecretRef: &v1.SecretRef{Name: "squid", Key: "conf"}}},
		[3]string{"", v1.Digest([]byte(sentinel)), v1.Digest([]byte(secret))}
}

// plantUnowned adds n instances without workflows, and returns "UID ID" by proxy name.
func (g *gcFixture) plantUnowned(n int) map[string]string {
	g.t.Helper()
	identities := map[string]string{}
	inits, digests := cloudInitVariants()
	for i := range n {
		name := fmt.Sprintf("%s-%d", g.name, i)
		original := v1.ProxySpec{
			Provider: "fake", Port: 3128 + i%2, CloudInit: inits[i%3],
			Placement: v1.Placement{Zone: fmt.Sprintf("zone-%d", i%4)},
		}
		inst := providers.Instance{
			ID: fake.ID(providers.NameFromUID(fakeUID(name))), UID: fakeUID(name), Installation: g.installation,
			Owner: "default/" + name, SpecMark: proxy.SpecMark(original, digests[i%3]), State: providers.StateRunning,
			IP: fmt.Sprintf("127.9.%d.%d", i/200, i%200), CreatedAt: time.Now().Add(-time.Hour),
		}
		g.backend.Plant(inst)
		identities[name] = inst.UID + " " + inst.ID
	}
	return identities
}

// mountSecret provides the secret of cloudInitVariants.
func (g *gcFixture) mountSecret() {
	g.t.Helper()
	g.secrets = g.t.TempDir()
	require.NoError(g.t, os.MkdirAll(filepath.Join(g.secrets, "squid"), 0o700))
	require.NoError(g.t, os.WriteFile(filepath.Join(g.secrets, "squid", "conf"), []byte("token: hunter3"), 0o600))
	g.activities = g.sweepActivities()
}

// awaitAllRunning waits for n running proxies, and returns "UID ID" by proxy name.
func (g *gcFixture) awaitAllRunning(n int) map[string]string {
	g.t.Helper()
	identities := map[string]string{}
	require.Eventually(g.t, func() bool {
		all, err := g.List(g.t.Context(), "")
		clear(identities)
		for _, p := range all {
			if p.Status.Phase == v1.PhaseRunning && strings.HasPrefix(p.Metadata.Name, g.name) {
				identities[p.Metadata.Name] = p.Metadata.UID + " " + p.Status.ProviderID
			}
		}
		return err == nil && len(identities) == n
	}, 3*waitFor, 5*tick)
	return identities
}

// The default is more than two adoptions look up or start at once, and includes each variant of plantUnowned. Hundreds
// would slow down the other tests on the server, so `make test-adoption` runs those alone.
var adoptedFleetSize = flag.Int("adopt", 2*ownership.MaxConcurrentLookups+1, "the number of proxies to adopt")

func TestAdopt_RecoversFromLostDatabase(t *testing.T) {
	n := *adoptedFleetSize
	g := newGCFixture(t)
	g.mountSecret()
	before := g.plantUnowned(n)
	g.startWorker()

	s := g.collect(gc.Input{Force: true})
	require.Zero(t, s.Deleted)
	require.Equal(t, n, s.Uncertain)
	require.Equal(t, ownership.ReasonAdoptable, s.Findings[0].Reason)

	plan := g.adopt(adoption.Input{Plan: true})
	require.Equal(t, []int{n, n, 0, 0}, []int{plan.Listed, plan.Adoptable, plan.Adopted, plan.NotAdoptable})
	require.Equal(t, n, len(plan.Findings)+plan.Unlisted)
	_, err := g.Get(t.Context(), "default", g.name+"-0")
	require.ErrorIs(t, err, fleet.ErrNotFound, "a plan starts nothing")

	// Run two adoptions concurrently.
	var both [2]adoption.Result
	var group errgroup.Group
	for i := range both {
		group.Go(func() (err error) {
			both[i], err = g.tryAdopt(fmt.Sprint(i), adoption.Input{})
			return err
		})
	}
	require.NoError(t, group.Wait())
	total := 0
	for _, r := range both {
		total += r.Providers[0].Adopted
		for _, c := range r.Providers[0].Findings {
			require.Empty(t, c.Error)
		}
	}
	require.Equal(t, n, total, "each is adopted once")
	require.Equal(t, before, g.awaitAllRunning(n), "the same instances and UIDs")

	again := g.adopt(adoption.Input{})
	require.Equal(t, []int{n, 0, 0}, []int{again.Owned, again.Adoptable, again.NotAdoptable})
	s = g.collect(gc.Input{Force: true, Unproven: true})
	require.Zero(t, s.Deleted)
	require.Equal(t, n, s.Owned)
	require.Zero(t, g.backend.Calls(providers.OpCreate))
	require.Zero(t, g.backend.Calls(providers.OpDelete))
	require.Len(t, g.backend.Instances(), n)

	g.checkApplyKeepsInstance(before)
	g.checkDeleteRemovesInstance(n)
}

// checkApplyKeepsInstance reapplies the spec of a proxy with inline cloud-init.
func (g *gcFixture) checkApplyKeepsInstance(before map[string]string) {
	g.t.Helper()
	name := g.name + "-1"
	p, err := g.Get(g.t.Context(), "default", name)
	require.NoError(g.t, err)
	c, ok := p.Status.Condition(v1.ConditionAdopted)
	require.True(g.t, ok)
	require.Equal(g.t, v1.ReasonCloudInitUnknown, c.Reason)

	p.Spec.CloudInit.Inline = sentinel
	p, created, err := g.Apply(g.t.Context(), p, fleet.Request{ID: rand.Text()})
	require.NoError(g.t, err)
	require.False(g.t, created)
	_, ok = p.Status.Condition(v1.ConditionAdopted)
	require.False(g.t, ok, "apply clears the Adopted condition")
	require.Eventually(g.t, func() bool {
		p, err := g.Get(g.t.Context(), "default", name)
		return err == nil && p.Status.ObservedGeneration == p.Metadata.Generation
	}, waitFor, tick)
	require.Equal(g.t, before[name], g.awaitAllRunning(len(before))[name])
}

func (g *gcFixture) checkDeleteRemovesInstance(n int) {
	g.t.Helper()
	ctx, cancel := context.WithTimeout(g.t.Context(), waitFor)
	defer cancel()
	_, err := g.Delete(ctx, "default", g.name+"-2", "test", fleet.Request{})
	require.NoError(g.t, err)
	require.NoError(g.t, g.WaitGone(ctx, "default", g.name+"-2"))
	require.Len(g.t, g.backend.Instances(), n-1)
}

// newAdoptedProxy creates a proxy, loses the database and adopts the instance.
func newAdoptedProxy(t *testing.T, c v1.CloudInit) *gcFixture {
	t.Helper()
	g := newGCFixture(t)
	stop := g.startWorker()
	g.apply("apply", v1.ProxySpec{Provider: "fake", Port: 3128, CloudInit: c})
	g.awaitRunning()
	g.loseDatabase(stop)
	require.Equal(t, 1, g.adopt(adoption.Input{}).Adopted)
	g.awaitRunning()
	return g
}

func TestAdopt_StartsWithGetInstance(t *testing.T) {
	g := newAdoptedProxy(t, v1.CloudInit{})
	var first string
	for _, ev := range g.history(g.runID()).Events {
		if a := ev.GetActivityTaskScheduledEventAttributes(); a != nil {
			first = a.ActivityType.Name
			break
		}
	}
	require.Equal(t, "GetInstance", first)
	require.Equal(t, 1, g.backend.Calls(providers.OpCreate), "only the original create")
	g.deleteAndVerify()
}

func TestAdopt_UnknownCloudInitBlocksCreate(t *testing.T) {
	g := newAdoptedProxy(t, v1.CloudInit{Inline: sentinel})
	_, err := g.tryAction("replace", proxy.UpdateReplace)
	require.ErrorContains(t, err, "is redacted")
	other := spec
	other.CloudInit = g.get().Spec.CloudInit
	other.Port = 3129
	_, _, err = g.Apply(t.Context(), g.proxyWith(other), fleet.Request{ID: rand.Text()})
	require.ErrorContains(t, err, "is redacted")

	g.backend.Lose(g.get().Status.ProviderID)
	g.signal(proxy.SignalHint, proxy.Hint{})
	require.Eventually(t, func() bool { return g.get().Status.Phase == v1.PhaseBlocked }, waitFor, tick)
	require.Equal(t, v1.ReasonCloudInitUnknown, g.reason())
	c, _ := g.get().Status.Condition(v1.ConditionProvisioned)
	require.Contains(t, c.Message, "apply the spec again")
	require.Equal(t, 1, g.backend.Calls(providers.OpCreate))

	g.continueAsNew(g.runID())
	require.Equal(t, v1.PhaseBlocked, g.get().Status.Phase, "after continue-as-new")
	_, err = g.tryAction("retry", proxy.UpdateRetry)
	require.NoError(t, err)
	g.apply("again", v1.ProxySpec{Provider: "fake", Port: 3128, CloudInit: v1.CloudInit{Inline: sentinel}})
	g.awaitRunning()
	require.Equal(t, 2, g.backend.Calls(providers.OpCreate), "create waits for the cloud-init")
	requests := g.backend.Requests()
	require.Equal(t, sentinel, string(requests[len(requests)-1].CloudInit))
	g.deleteAndVerify()
}

func TestAdopt_DoesNotExposeCloudInit(t *testing.T) {
	g := newAdoptedProxy(t, v1.CloudInit{Inline: sentinel})
	for _, id := range []string{g.id(), g.name + "-adopt/by-hand"} {
		it := g.temporal.GetWorkflowHistory(t.Context(), id, "", false, enums.HISTORY_EVENT_FILTER_TYPE_ALL_EVENT)
		var all strings.Builder
		for it.HasNext() {
			ev, err := it.Next()
			require.NoError(t, err)
			all.WriteString(ev.String())
		}
		require.Contains(t, all.String(), g.name)
		require.NotContains(t, all.String(), "hunter2", id)
	}
	raw, err := json.Marshal(g.get())
	require.NoError(t, err)
	require.Contains(t, string(raw), "redacted:sha256:"+v1.Digest([]byte(sentinel)))
}

// fakeUID derives a UUID from name.
func fakeUID(name string) string {
	sum := v1.Digest([]byte(name))
	return fmt.Sprintf("%s-%s-%s-%s-%s", sum[:8], sum[8:12], sum[12:16], sum[16:20], sum[20:32])
}

func TestAdopt_SkipsUnsafeInstances(t *testing.T) {
	mark := proxy.SpecMark(spec, "")
	hour := time.Now().Add(-time.Hour)
	planted := func(change func(*providers.Instance)) func(*gcFixture) {
		return func(g *gcFixture) {
			i := providers.Instance{
				ID: fake.ID("x"), UID: fakeUID(g.name), Installation: g.installation, Owner: "default/" + g.name,
				SpecMark: mark, State: providers.StateRunning, IP: "127.9.9.9", CreatedAt: hour,
			}
			change(&i)
			g.backend.Plant(i)
		}
	}
	for name, tc := range map[string]struct {
		arrange func(*gcFixture)
		reason  string // of the first finding; empty if there is none
		left    int
		orphans int // adopted with Input.Orphans
	}{
		"without a UID":    {planted(func(i *providers.Instance) { i.UID = "" }), ownership.ReasonNoUID, 1, 0},
		"without an owner": {planted(func(i *providers.Instance) { i.Owner = "" }), ownership.ReasonNoOwner, 1, 0},
		"invalid owner":    {planted(func(i *providers.Instance) { i.Owner = "x" }), adoptionact.ReasonUnreadable, 1, 0},
		"without a spec":   {planted(func(i *providers.Instance) { i.SpecMark = "" }), adoptionact.ReasonUnreadable, 1, 0},
		"being deleted": {
			planted(func(i *providers.Instance) { i.Deleting = true }), adoptionact.ReasonBeingDeleted, 0, 0,
		},
		"other installation": {
			planted(func(i *providers.Instance) { i.Installation = "another" }), "", 0, 0,
		},
		"duplicate owner": {
			func(g *gcFixture) {
				planted(func(*providers.Instance) {})(g)
				planted(func(i *providers.Instance) { i.ID, i.UID = fake.ID("y"), fakeUID("other "+g.name) })(g)
			}, adoptionact.ReasonContested, 2, 0,
		},
		"duplicate UID": {
			func(g *gcFixture) {
				planted(func(*providers.Instance) {})(g)
				planted(func(i *providers.Instance) { i.ID, i.Owner = fake.ID("y"), "default/another" })(g)
			}, adoptionact.ReasonContested, 2, 0,
		},
		"owner running": {func(g *gcFixture) { g.apply("apply", spec); g.awaitRunning() }, "", 0, 0},
		"owner running, Visibility empty": {
			func(g *gcFixture) { g.apply("apply", spec); g.awaitRunning(); g.owners.emptyList = true }, "", 0, 0,
		},
		"name reused": {
			func(g *gcFixture) { g.apply("apply", spec); g.awaitRunning(); planted(func(*providers.Instance) {})(g) },
			ownership.ReasonOwnerReplaced, 0, 0,
		},
		"owner terminated": {
			func(g *gcFixture) { g.apply("apply", spec); g.awaitRunning(); g.terminate() }, ownership.ReasonOwnerClosed, 0, 1,
		},
		"name reused and closed": {
			func(g *gcFixture) {
				g.apply("apply", spec)
				g.awaitRunning()
				g.deleteAndVerify()
				planted(func(*providers.Instance) {})(g)
			}, ownership.ReasonOtherClosed, 0, 1,
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGCFixture(t)
			g.startWorker()
			tc.arrange(g)
			before := len(g.backend.Instances())
			r := g.adopt(adoption.Input{})
			require.Zero(t, r.Adopted)
			require.Equal(t, tc.left, r.NotAdoptable)
			if tc.reason == "" {
				require.Empty(t, r.Findings)
			} else {
				require.Equal(t, tc.reason, r.Findings[0].Reason)
				require.NotEmpty(t, r.Findings[0].Detail)
			}
			require.Equal(t, tc.orphans, g.adopt(adoption.Input{Orphans: true}).Adopted)
			require.Len(t, g.backend.Instances(), before)
			require.Zero(t, g.adopt(adoption.Input{Orphans: true}).Adopted, "adoption must be idempotent")
		})
	}
}

func TestAdopt_ContinuesAfterProviderError(t *testing.T) {
	g := newGCFixture(t)
	stop := g.startWorker()
	g.apply("apply", spec)
	g.awaitRunning()
	g.loseDatabase(stop)
	r, err := g.tryAdopt("", adoption.Input{Providers: []string{"absent", "fake"}})
	require.NoError(t, err)
	require.Equal(t, v1.ReasonProviderNotConfigured, r.Providers[0].Fault.Reason)
	require.Equal(t, 1, r.Providers[1].Adopted)
}

// plantMarked adds an instance for the fixture's proxy, without a workflow.
func (g *gcFixture) plantMarked() adoptionact.Marks {
	m := adoptionact.Marks{
		Provider: "fake", ID: fake.ID(providers.NameFromUID(fakeUID(g.name))), UID: fakeUID(g.name),
		Owner:    "default/" + g.name,
		SpecMark: proxy.SpecMark(spec, ""),
	}
	g.backend.Plant(providers.Instance{
		ID: m.ID, UID: m.UID, Installation: g.installation, Owner: m.Owner, SpecMark: m.SpecMark,
		State: providers.StateRunning, IP: "127.9.9.9", CreatedAt: time.Now().Add(-time.Hour),
	})
	return m
}

// A workflow may start, and even close, between the owner lookup and the adoption.
func TestAdopt_ConflictsWithExistingWorkflow(t *testing.T) {
	g := newGCFixture(t)
	g.startWorker()
	m := g.plantMarked()
	g.apply("apply", spec)
	g.awaitRunning()
	require.ErrorIs(t, g.Adopt(t.Context(), m), fleet.ErrConflict)
	g.terminate()
	require.ErrorIs(t, g.Adopt(t.Context(), m), fleet.ErrConflict, "a closed workflow also conflicts")
	m.Orphan = true
	require.NoError(t, g.Adopt(t.Context(), m))
	require.Eventually(t, func() bool { return g.get().Metadata.UID == m.UID }, waitFor, tick)
}

// A workflow that closed before any worker ran it never owned the instance.
func TestGC_KeepsInstanceOfUnstartedAdoption(t *testing.T) {
	g := newGCFixture(t)
	require.NoError(t, g.Adopt(t.Context(), g.plantMarked()))
	g.terminate()
	g.startWorker()
	s := g.collect(gc.Input{Force: true})
	require.Zero(t, s.Deleted)
	require.Len(t, s.Findings, 1)
	require.Equal(t, ownership.ReasonOtherClosed, s.Findings[0].Reason)
	require.Len(t, g.backend.Instances(), 1)
}

// startAndTerminate leaves the instance of a proxy with inline cloud-init behind.
func (fx *fixture) startAndTerminate() providers.Instance {
	fx.t.Helper()
	fx.startWorker()
	inline := spec
	inline.CloudInit.Inline = "#cloud-config"
	fx.apply("apply", inline)
	fx.awaitRunning()
	require.NoError(fx.t, fx.temporal.TerminateWorkflow(fx.t.Context(), fx.id(), "", "test"))
	return fx.backend.Instances()[0]
}

func TestAdopt_FindsTheInstanceOfAUID(t *testing.T) {
	fx := newFixture(t, fastTiming())
	left := fx.startAndTerminate()
	inline := spec
	inline.CloudInit.Inline = "#cloud-config"
	fx.startWith(&proxy.Input{Spec: inline, UID: left.UID})
	fx.awaitRunning()
	require.Equal(t, []providers.Instance{left}, fx.backend.Instances())
	fx.deleteAndVerify()
}

func TestAdopt_KeepsAStoppedInstanceWhoseCloudInitIsUnknown(t *testing.T) {
	fx := newFixture(t, fastTiming())
	left := fx.startAndTerminate()
	fx.backend.SetState(left.ID, providers.StateStopped)
	in, err := proxy.FromMark("fake", left.UID, left.ID, left.SpecMark)
	require.NoError(t, err)
	fx.startWith(&in)
	fx.awaitState(v1.PhaseBlocked, v1.ReasonCloudInitUnknown)
	require.Zero(t, fx.backend.Calls(providers.OpDelete))
	fx.deleteAndVerify()
}
