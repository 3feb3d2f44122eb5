package hetzner_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestGet_FreshServerIsNeverStoppedAfterARestart(t *testing.T) {
	t.Parallel()
	for _, boot := range []time.Duration{30 * time.Second, time.Hour} {
		f := newFixture(t, hcloudfake.Options{BootTime: boot})
		id := f.create(request("a"))
		statuses := map[string]bool{}
		for range 10 {
			f.p = f.open(installation)
			inst := f.get(id)
			require.Equal(t, providers.StateProvisioning, inst.State, inst.Reason)
			if boot < time.Minute {
				require.Equal(t, providers.StateProvisioning, f.list()[0].State, inst.Reason)
			}
			statuses[inst.Reason] = true
			f.clock.advance(boot / 10)
		}
		require.Contains(t, statuses, "off")
		require.Equal(t, providers.StateRunning, f.get(id).State)
	}
}

func TestGet_StartThatCompletesBetweenRequestsIsRunning(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{BootTime: 100 * time.Second})
	id := f.create(request("a"))
	f.clock.advance(65 * time.Second)
	f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/actions") {
			f.clock.advance(time.Minute)
		}
		f.Faults.Next.ServeHTTP(w, r)
	})
	require.Equal(t, providers.StateRunning, f.get(id).State)
}

func TestGet_MapsStatuses(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	id := f.create(request("a"))
	f.clock.advance(time.Hour)
	for status, want := range map[string]providers.State{
		"migrating": providers.StateRunning, "rebuilding": providers.StateProvisioning,
		"starting": providers.StateProvisioning, "stopping": providers.StateStopped, "off": providers.StateStopped,
		"deleting": providers.StateStopped,
	} {
		f.SetStatus("a", status)
		inst := f.get(id)
		assert.Equal(t, want, inst.State, status)
		assert.Equal(t, status == "deleting", inst.Deleting, status)
		assert.Equal(t, inst, f.list()[0])
	}
	f.SetStatus("a", "running")
	f.Block("a")
	require.Equal(t, providers.StateStopped, f.get(id).State)
}

func TestGet_ReportsAFailedStart(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{BootTime: time.Second})
	f.FailNext(hcloudfake.Failure{Code: "unknown_error", Message: "no power", AtStart: true})
	id := f.create(request("a"))
	f.clock.advance(time.Hour)
	err := f.getError(id)
	require.True(t, providers.IsCreateFailed(err))
	require.Regexp(t, `Transient: action start_server \d+ failed: no power \(unknown_error\)`, err.Error())
	f.delete(id)
	require.ErrorIs(t, f.getError(id), providers.ErrNotFound)
}

func TestGet_ReportsAFailedCreateThatRemovedTheServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{BootTime: time.Second})
	deleted := f.create(request("b"))
	f.delete(deleted)
	f.FailNext(hcloudfake.Failure{Code: "resource_unavailable", Message: "no host", Remove: true})
	id := f.create(request("a"))
	f.clock.advance(time.Second)
	f.p = f.open(installation)
	err := f.getError(id)
	require.True(t, providers.IsCreateFailed(err))
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "no host")
	require.ErrorIs(t, f.getError(deleted), providers.ErrNotFound)

	f.delete(id)
	require.ErrorIs(t, f.getError(id), providers.ErrNotFound)
	f.p = f.open(installation)
	f.clock.advance(15 * time.Minute)
	require.ErrorIs(t, f.getError(id), providers.ErrNotFound, "in a worker that did not see the Delete")
}

func TestGet_BootingServersShareAListing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{BootTime: time.Minute})
	var ids []string
	for i := range 20 {
		ids = append(ids, f.create(request(fmt.Sprint("proxy-", i))))
		f.get(ids[i])
	}
	f.clock.advance(10 * time.Second)
	f.sent()
	for i, id := range ids[3:] {
		require.Equal(t, fmt.Sprint("uid-proxy-", i+3), f.get(id).UID)
	}
	require.Equal(t, []string{listServers}, f.sent())

	f.delete(ids[0])
	require.ErrorIs(t, f.getError(ids[0]), providers.ErrNotFound, "the listing is older than the Delete")
	f.SetStatus("proxy-3", "running")
	require.Equal(t, providers.StateRunning, f.get(ids[3]).State, "an entry answers only one Get")
	f.SetStatus("proxy-1", "running")
	f.clock.advance(5 * time.Second)
	require.Equal(t, providers.StateRunning, f.get(ids[1]).State, "the listing has expired")
}

func TestList_KeepsTheIDOfARenamedServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	id := f.create(request("a"))
	f.Rename("a", "My.Server")
	require.Equal(t, id, f.list()[0].ID)
	require.Equal(t, "uid-a", f.get(id).UID)
}

func TestList_SkipsNothingWhileServersAreReplaced(t *testing.T) {
	t.Parallel()
	for _, lastPageKnown := range []bool{true, false} {
		f := newFixture(t, hcloudfake.Options{})
		var ids []string
		for i := range 12 {
			ids = append(ids, f.create(request(fmt.Sprint("proxy-", i))))
		}
		f.DeleteBetweenPages([]string{"proxy-0", "proxy-1", "proxy-2"})
		labels, replaced := f.Spec("proxy-0").Labels, 0
		f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			page := httptest.NewRecorder()
			f.Faults.Next.ServeHTTP(page, r)
			if body := page.Body.String(); lastPageKnown {
				reply(page.Code, body)(w, r)
			} else {
				reply(page.Code, regexp.MustCompile(`"last_page":\d+`).ReplaceAllString(body, `"last_page":null`))(w, r)
			}
			f.mu.Lock()
			defer f.mu.Unlock()
			if replaced++; replaced <= 3 { // the total stays the same
				f.Plant(fmt.Sprint("new-", replaced), labels)
			}
		})
		var listed []string
		for _, inst := range f.list() {
			listed = append(listed, inst.ID)
		}
		require.Subset(t, listed, ids[3:])
	}
}

func TestDelete_OfALockedServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	id := f.create(request("a"))
	f.SetLocked("a", true)
	require.ErrorIs(t, f.p.Delete(t.Context(), id), providers.ErrTransient)
	f.SetStatus("a", "deleting")
	f.delete(id)
}

func TestDelete_ReportsFailedActionWhileServerExists(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	id := f.create(request("a"))
	restore := f.FailDeletes("forbidden", "denied by policy 4711")
	f.delete(id)
	for range 2 {
		err := f.p.Delete(t.Context(), id)
		require.ErrorContains(t, err, "denied by policy 4711")
		require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
	}

	restore()
	require.ErrorIs(t, f.p.Delete(t.Context(), id), providers.ErrTransient, "the new action's outcome is not known yet")
	f.delete(id)
	_, err := f.p.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
}
