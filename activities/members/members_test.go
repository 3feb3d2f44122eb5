package members

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/instance"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/planner"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

var shop = Ref{Namespace: "default", Name: "shop"}

// fakeFleet has a listing that may differ from primary storage.
type fakeFleet struct {
	listed, stored []*v1.Proxy
	findErr        error
	onList         func(context.Context) error // optional

	mu    sync.Mutex
	calls []string
}

func (f *fakeFleet) log(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
}

func (f *fakeFleet) ProxiesSince(ctx context.Context, _ time.Time) ([]*v1.Proxy, error) {
	if f.onList != nil {
		return nil, f.onList(ctx)
	}
	return f.listed, nil
}

func (*fakeFleet) BansByExit(context.Context) (map[string]map[string]int64, error) { return nil, nil }

func (f *fakeFleet) Find(_ context.Context, _, name string) (v1.Proxy, error) {
	f.log("find %s", name)
	for _, p := range f.stored {
		if p.Metadata.Name == name {
			return *p, nil
		}
	}
	return v1.Proxy{}, f.findErr
}

func (f *fakeFleet) StartMember(_ context.Context, p v1.Proxy) (string, error) {
	f.log("start %s of %s on %s, drain %s", p.Metadata.Name, p.Metadata.Pool, p.Spec.Provider, p.Spec.DrainTimeout)
	return "uid-" + p.Metadata.Name, nil
}

func (f *fakeFleet) ApplyMember(_ context.Context, p v1.Proxy) error {
	f.log("apply %s", p.Metadata.UID)
	return errors.New("no response")
}

func (f *fakeFleet) DeleteMember(_ context.Context, m v1.Metadata, d v1.Deletion, _ bool) error {
	f.log("delete %s: %s", m.UID, d.Reason)
	return nil
}

func (f *fakeFleet) RetireMember(_ context.Context, m v1.Metadata, reason string) error {
	f.log("retire %s: %s", m.UID, reason)
	return nil
}

func member(name, pool string) *v1.Proxy {
	return new(activitytest.Proxy(name, func(p *v1.Proxy) {
		p.Metadata.Namespace, p.Metadata.Pool, p.Metadata.UID = "default", pool, "uid-"+name
		p.Status.IP, p.Status.EgressIP = "192.0.2.1", ""
	}))
}

func digest(p *v1.Proxy) string { return planner.ReportOf(*p, time.Now()).Digest() }

func watch(t *testing.T, f *fakeFleet, in WatchInput) (WatchResult, error) {
	t.Helper()
	in.Pool = shop
	a := &Activities{Fleet: f, Instances: &instance.Activities{SecretsDir: t.TempDir()}}
	return activitytest.Run[WatchResult](t, a.WatchMembers, in)
}

func TestWatchMembers_ConfirmsWhatTheListingAloneSuggests(t *testing.T) {
	t.Parallel()
	same, unlisted, unknown := member("same", "shop"), member("unlisted", "shop"), member("unknown", "shop")
	f := &fakeFleet{
		listed: []*v1.Proxy{same, unknown, member("ghost", "shop"), member("foreign", "other")},
		stored: []*v1.Proxy{same, unlisted, unknown, member("reused", "")},
	}
	out, err := watch(t, f, WatchInput{
		Known: map[string]string{"same": digest(same), "unlisted": digest(unlisted), "gone": "", "reused": "", "new": ""},
		New:   map[string]int64{"new": time.Now().Add(time.Hour).Unix()},
	})
	require.NoError(t, err)
	require.Equal(t, []string{"gone", "reused"}, out.Gone)
	require.Len(t, out.Reports, 1)
	require.Equal(t, "unknown", out.Reports[0].Name)
	require.ElementsMatch(t, []string{"find unknown", "find ghost", "find unlisted", "find gone", "find reused"}, f.calls)
}

func TestWatchMembers_ReportsReadyMembersThatTheListingLacks(t *testing.T) {
	t.Parallel()
	a, b := member("a", "shop"), member("b", "shop")
	f := &fakeFleet{listed: []*v1.Proxy{a}, stored: []*v1.Proxy{a, b}}
	out, err := watch(t, f, WatchInput{Known: map[string]string{"a": digest(a), "b": digest(b)}, CheckListing: true})
	require.NoError(t, err)
	require.Len(t, out.Reports, 1)
	require.Equal(t, "b", out.Reports[0].Name)
	require.True(t, out.Reports[0].Unlisted)
}

func TestWatchMembers_DoesWithoutVisibilityAfterAnOutage(t *testing.T) {
	t.Parallel()
	for name, onList := range map[string]func(context.Context) error{
		"fails": func(context.Context) error { return errors.New("unavailable") },
		"hangs": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		synctest.Test(t, func(t *testing.T) {
			f := &fakeFleet{stored: []*v1.Proxy{member("a", "shop")}, onList: onList}
			a := &Activities{Fleet: f, Instances: &instance.Activities{}}
			in := WatchInput{Pool: shop, Known: map[string]string{"a": "", "gone": ""}, CheckListing: true}
			if name == "fails" {
				_, err := activitytest.Run[WatchResult](t, a.WatchMembers, in)
				require.ErrorContains(t, err, "unavailable", "one failure is not an outage")
				<-time.After(listingOutage)
			}
			out, err := activitytest.Run[WatchResult](t, a.WatchMembers, in)
			require.NoError(t, err, name)
			require.True(t, out.ListingDown && out.Reports[0].Unlisted, name)
			require.Equal(t, []string{"gone"}, out.Gone, name)

			in.CheckListing = false
			_, err = activitytest.Run[WatchResult](t, a.WatchMembers, in)
			require.ErrorContains(t, err, "listing the proxies", "Pool version 1 cannot do without")
			<-time.After(listingTimeout) // for the abandoned listings
		})
	}
}

func TestWatchMembers_ReportsThePlacesOfRunningMembers(t *testing.T) {
	t.Parallel()
	a, b, starting, other := member("a", "shop"), member("b", "shop"), member("c", "shop"), member("d", "news")
	a.Status.Region = "eu"
	b.Status.Region = "eu"
	starting.Status.Phase = v1.PhaseProvisioning
	other.Status.Region = "us"
	f := &fakeFleet{listed: []*v1.Proxy{a, b, starting, other}}
	out, err := watch(t, f, WatchInput{Known: map[string]string{"a": digest(a), "b": digest(b), "c": "", "gone": ""}})
	require.NoError(t, err)
	require.Equal(t, []v1.Place{{Provider: a.Spec.Provider, Region: "eu"}}, out.Places)
}

func TestWatchMembers_FailedLookupIsNotAbsence(t *testing.T) {
	t.Parallel()
	_, err := watch(t, &fakeFleet{findErr: errors.New("timeout")}, WatchInput{Known: map[string]string{"a": ""}})
	require.ErrorContains(t, err, "reading member a: timeout")
}

func TestWatchMembers_RetriesWhileNothingChanges(t *testing.T) {
	t.Parallel()
	a := member("a", "shop")
	f, in := &fakeFleet{listed: []*v1.Proxy{a}}, WatchInput{Known: map[string]string{"a": digest(a)}, Within: time.Hour}
	_, err := watch(t, f, in)
	require.ErrorContains(t, err, "unchanged")

	in.Refs.CloudInit = &v1.SecretRef{Name: "proxy", Key: "user-data"}
	out, err := watch(t, f, in)
	require.NoError(t, err)
	require.Contains(t, out.Secrets.Error, "spec.template.spec.cloudInit.secretRef")
}

func TestWatchMembers_LimitsItsResult(t *testing.T) {
	t.Parallel()
	f, in := &fakeFleet{}, WatchInput{Known: map[string]string{}}
	for i := range maxReports + 1 {
		p := member(fmt.Sprint(i), "shop")
		p.Status = v1.ProxyStatus{Phase: v1.PhasePending, Conditions: []v1.Condition{
			{Type: v1.ConditionProvisioned, Reason: v1.ReasonQuotaExceeded, Message: "no quota"},
		}}
		f.listed, in.Known[p.Metadata.Name] = append(f.listed, p), ""
	}
	out, err := watch(t, f, in)
	require.NoError(t, err)
	require.True(t, out.Incomplete)
	require.Len(t, out.Reports, maxReports)
	require.Equal(t, "no quota", out.Reports[0].Message)
	require.Empty(t, out.Reports[1].Message)
}

func TestChangeMembers_ToleratesAFailedApply(t *testing.T) {
	t.Parallel()
	f := &fakeFleet{}
	out, err := activitytest.Run[ChangeResult](t, (&Activities{Fleet: f}).ChangeMembers, ChangeInput{
		Pool: shop, Entries: []v1.SpreadEntry{{Provider: "a"}, {Provider: "b"}},
		Create: []planner.Assignment{{Name: "new", Entry: 1}}, Apply: []planner.Assignment{{Name: "kept", UID: "1"}},
		Delete: []Removal{{Name: "old", UID: "2", Cause: planner.CauseAge}},
	})
	require.NoError(t, err)
	require.Equal(t, []string{"uid-new"}, out.UIDs)
	want := []string{"start new of shop on b, drain 60s", "apply 1", "delete 2: pool shop: maxAge"}
	require.ElementsMatch(t, want, f.calls)
}

func TestWatchMembers_ReturnsWhenASecretOfTheFallbackChanges(t *testing.T) {
	t.Parallel()
	refs := SecretRefs{CloudInit: &v1.SecretRef{Name: "missing", Key: "init"}}
	out, err := watch(t, &fakeFleet{}, WatchInput{FallbackRefs: refs, Within: time.Hour})
	require.NoError(t, err)
	require.Zero(t, out.Secrets)
	require.Contains(t, out.FallbackSecrets.Error, "missing")
}
