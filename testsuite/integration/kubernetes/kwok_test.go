//go:build integration && linux

package kubernetes

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
)

// unthrottled lifts the client's rate limit.
func unthrottled(cfg *kubernetes.Config) { cfg.QPS, cfg.Burst = 1000, 1000 }

func TestListByTag_Paginates(t *testing.T) {
	c := newCluster(t)
	tracker := trackPods(t, c)
	tn := newTenant(t, c, unthrottled)
	ids := make([]string, wantKwok)
	parallel(wantKwok, func(i int) {
		id, err := tn.Create(t.Context(), request(i))
		if err != nil {
			t.Error(err)
		}
		ids[i] = id
	})
	require.False(t, t.Failed())
	require.Eventually(t, func() bool {
		list, err := tn.ListByTag(t.Context())
		return err == nil && len(list) == wantKwok && !slices.ContainsFunc(list, func(i providers.Instance) bool {
			return i.State != providers.StateRunning || i.IP == ""
		})
	}, timeout, tick)
	require.Equal(t, wantKwok, tracker.totalCreated())
	totals.kwok.Add(int64(len(tn.pods())))
	isNextPage := func(a auditEvent) bool { return strings.Contains(a.RequestURI, "continue=") }
	cached := func(a auditEvent) bool { return strings.Contains(a.RequestURI, "resourceVersion=") }
	require.True(t, slices.ContainsFunc(tn.requests(), isNextPage), "the listing has more than one page")
	require.False(t, slices.ContainsFunc(tn.requests(), cached), "reads must bypass the watch cache")

	parallel(wantKwok, func(i int) {
		if err := tn.Delete(t.Context(), ids[i]); err != nil {
			t.Error(err)
		}
	})
	require.Eventually(t, func() bool { return tracker.alive() == 0 }, timeout, tick)
	list, err := tn.ListByTag(t.Context())
	require.NoError(t, err)
	require.Empty(t, list)
}

func TestProvider_SurvivesAPIServerOutage(t *testing.T) {
	const total = 100
	c := newCluster(t)
	tracker := trackPods(t, c)
	tn := newTenant(t, c, unthrottled)
	ids := make([]string, total)
	runWithOutage(t, tn, total, func(i int) (err error) {
		ids[i], err = tn.Create(t.Context(), request(i))
		return err
	})
	require.Len(t, tn.pods(), total)
	for _, id := range ids {
		tn.waitRunning(id)
	}

	runWithOutage(t, tn, total, func(i int) error {
		if err := tn.Delete(t.Context(), ids[i]); err != nil {
			return err
		}
		_, err := tn.Get(t.Context(), ids[i])
		if providers.ClassOf(err) == providers.ErrNotFound {
			return nil
		}
		return err
	})
	require.Eventually(t, func() bool { return tracker.alive() == 0 }, timeout, tick)
	require.Equal(t, total, tracker.totalCreated(), "a retried create must not add a Pod")
}

// runWithOutage calls do total times in parallel. It kills the API server after a fifth of the
// calls and restarts it after as many failures. Failures must be transient, and are retried.
func runWithOutage(t *testing.T, tn *tenant, total int, do func(i int) error) {
	t.Helper()
	threshold := int64(total / 5)
	var done, failed atomic.Int64
	up := make(chan struct{})
	go func() {
		defer close(up)
		waitCount(t, &done, threshold)
		tn.KillAPI()
		waitCount(t, &failed, threshold)
		if err := tn.StartAPI(t.Context()); err != nil {
			t.Error(err)
		}
	}()
	parallel(total, func(i int) {
		for t.Context().Err() == nil {
			err := do(i)
			if err == nil {
				break
			}
			if providers.ClassOf(err) != providers.ErrTransient {
				t.Errorf("not Transient: %v", err)
				break
			}
			failed.Add(1)
			<-time.After(tick)
		}
		done.Add(1)
	})
	<-up
	require.False(t, t.Failed())
	require.Less(t, threshold, failed.Load())
}

func waitCount(t *testing.T, count *atomic.Int64, threshold int64) {
	for count.Load() < threshold && t.Context().Err() == nil {
		<-time.After(time.Millisecond)
	}
}

func TestProvider_NeverReportsForbiddenAsNotFound(t *testing.T) {
	c := newCluster(t)
	tn := newTenant(t, c)
	id, err := tn.Create(t.Context(), request(1))
	require.NoError(t, err)
	tn.waitRunning(id)
	tn.grant(nil)
	require.Eventually(t, func() bool {
		_, err := tn.Get(t.Context(), id)
		require.NotErrorIs(t, err, providers.ErrNotFound)
		return providers.ClassOf(err) == providers.ErrPermanent
	}, timeout, tick)
	_, err = tn.Create(t.Context(), request(2))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, user)
	require.ErrorIs(t, tn.Delete(t.Context(), id), providers.ErrPermanent)
	_, err = tn.ListByTag(t.Context())
	require.Error(t, err, "a forbidden list must not look empty")
	require.Len(t, tn.pods(), 1)

	tn.grant(documentedRules(t))
	require.Eventually(t, func() bool { _, err := tn.Get(t.Context(), id); return err == nil }, timeout, tick)
	tn.deleteAndWait(id)
}

func TestRole_GrantsExactlyWhatIsUsed(t *testing.T) {
	c := newCluster(t)
	tn := newTenant(t, c)
	rules := documentedRules(t)
	for i, change := range []func(){
		func() {},
		func() { tn.cfg.AllowedClients = []string{"10.129.0.0/16"} }, // forces a NetworkPolicy update
	} {
		change()
		tn.open()
		id, err := tn.Create(t.Context(), request(i))
		require.NoError(t, err)
		tn.waitRunning(id)
		_, err = tn.ListByTag(t.Context())
		require.NoError(t, err)
		tn.deleteAndWait(id)
	}
	unused := permissions(rules)
	for _, a := range tn.requests() {
		require.NotEqual(t, 403, a.ResponseStatus.Code, "%+v", a)
		unused = slices.DeleteFunc(unused, func(r permission) bool {
			return r.group == a.ObjectRef.APIGroup && r.resource == a.ObjectRef.Resource && r.verb == a.Verb &&
				(r.name == "" || r.name == a.ObjectRef.Name)
		})
	}
	require.Empty(t, unused, "the Role grants unused permissions")
	totals.rules.Store(int64(len(rules)))
}
