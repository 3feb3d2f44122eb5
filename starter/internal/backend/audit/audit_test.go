package audit_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	gcact "github.com/egressfleet/egressfleet/activities/gc"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

func inBubble(t *testing.T, test func(t *testing.T, w *world)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { test(t, &world{ended: map[string]bool{}}) })
}

func TestAuditor_IsSilentAboutHealthyFleet(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-a")
		w.proxy("shop-a")
		w.instance("shop-a").Leftover = true
		w.instance("unpublished")
		w.proxy("unpublished").Metadata.UID = ""
		w.instance("leaving").Deleting = true
		require.True(t, w.start(t, audit.Options{}))
		require.Empty(t, w.after(time.Hour))
	})
}

func TestAuditor_SwapsMembersWithoutInstanceForUnknownOnes(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.proxy("shop-kept")
		w.instance("shop-kept")
		w.proxy("shop-leaving").Status.Phase = v1.PhaseDeleting
		w.proxy("shop-elsewhere").Spec.Provider = "unlisted"
		w.proxy("news-old")
		w.proxy("shop-pending").Status.ProviderID = ""
		for _, name := range []string{"shop-old1", "shop-old2", "shop-old3"} {
			w.proxy(name)
		}
		w.instance("shop-new1")
		w.instance("shop-new2")
		disk := w.instance("shop-new2")
		disk.ID = "disk"
		disk.Leftover = true
		w.staleLists = slices.Repeat([][]v1.Proxy{slices.Clone(w.proxies)}, 3)

		require.True(t, w.start(t, audit.Options{}))
		require.Equal(t, []string{"shop-new1", "shop-new2"}, w.adopted)
		require.Equal(t, []string{"shop-old1", "shop-old2"}, w.closed)
		require.Empty(t, w.staleLists, "the worker must not start on a list that lags")
		require.Regexp(t, `^took back .*\n.*shop-new1.*\n.*shop-new2.*\n$`, w.after(time.Hour))
	})
}

func TestAuditor_NamesWhatNoProxyUses(t *testing.T) {
	for name, tc := range map[string]struct {
		prepare func(w *world)
		want    string
		known   bool
	}{
		"no record":    {func(w *world) { w.instance("x") }, `"egressfleet adopt --orphans --yes"`, false},
		"no such Pool": {func(w *world) { w.instance("news-x") }, `"egressfleet adopt --orphans --yes"`, false},
		"damaged mark": {func(w *world) { w.instance("shop-x").SpecMark = "{" }, "does not know", false},
		"no owner":     {func(w *world) { w.instance("x").Owner = "" }, "lost the marks", true},
		"deleted proxy": {func(w *world) {
			w.instance("shop-x")
			w.ended["shop-x"] = true
		}, `"egressfleet gc run --force"`, true},
		"name reused": {func(w *world) {
			w.instance("x")
			w.proxy("x").Metadata.UID = "later"
		}, `"egressfleet gc run --force"`, true},
		"twin": {func(w *world) {
			w.instance("x")
			w.instance("x").ID = "used"
			w.proxy("x").Status.ProviderID = "used"
		}, `"egressfleet gc run --force"`, true},
		"provider removed": {func(w *world) {
			w.instance("x").Former = true
			w.proxy("x")
		}, "Put their provider back", true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				tc.prepare(w)
				require.Equal(t, tc.known, w.start(t, audit.Options{}))
				out := w.after(0)
				require.Regexp(t, `^warning: .* billed about 1.00 USD a day:\n  cloud +(\w+-)?x `, out)
				require.Contains(t, out, tc.want)
				require.Empty(t, w.adopted)
				require.Empty(t, w.after(time.Hour), "it is named once")

				w.resources = nil
				require.Equal(t, "every listed instance belongs to a proxy again\n", w.after(time.Minute))
			})
		})
	}
}

func TestAuditor_AdvisesAdoptionAfterLosingTheDatabase(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("news-a")
		require.False(t, w.start(t, audit.Options{NewDatabase: true}))
		require.Contains(t, w.after(0), `"egressfleet adopt --yes" and then "egressfleet apply -f pool.yaml"`)
	})
}

func TestAuditor_NoticesAdoptionWithoutListingMoreOften(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("news-a")
		w.start(t, audit.Options{NewDatabase: true})
		w.after(0)
		listings := 0
		w.afterList = func() { listings++ }
		require.Empty(t, w.after(20*time.Second))
		require.Zero(t, listings)

		w.proxy("news-a")
		require.Equal(t, "every listed instance belongs to a proxy again\n", w.after(2*time.Second))

		listings = 0
		require.Empty(t, w.after(20*time.Second))
		require.Zero(t, listings, "an adoption causes only one early listing")
	})
}

func TestAuditor_TakesBackOnceWhenProviderReturns(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-a")
		w.proxy("shop-old")
		w.listErr = errors.New("503")
		w.start(t, audit.Options{})
		require.Regexp(t, `^warning: provider "cloud" cannot be listed: 503.*\n$`, w.after(time.Hour))

		w.listErr = nil
		require.Contains(t, w.after(time.Minute), "took back")
		require.Equal(t, []string{"shop-a"}, w.adopted)
		require.Empty(t, w.closed, "a worker may be creating its instance")

		w.instance("shop-b") // as from another copy of the folder
		require.Regexp(t, `(?s)^warning: .* as if from another copy.*shop-b`, w.after(interval))
		require.Equal(t, []string{"shop-a"}, w.adopted)

		w.listErr = errors.New("503")
		require.NotContains(t, w.after(time.Hour), "belongs to a proxy again")
	})
}

func TestAuditor_RetriesWhileTemporalIsDown(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-a")
		w.databaseErr = errors.New("connection refused")
		require.False(t, w.start(t, audit.Options{}))
		require.Regexp(t, `^warning: cannot compare .*connection refused\n$`, w.after(time.Hour))
		w.databaseErr = nil
		require.Contains(t, w.after(time.Minute), "took back")
	})
}

func TestAuditor_IgnoresInstanceThatItsProxyHasJustDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("a")
		w.afterList = func() {
			w.resources = nil
			w.ended["a"] = true
		}
		w.start(t, audit.Options{})
		require.Empty(t, w.after(time.Hour))
	})
}

func TestAuditor_ClosesMembersWithoutSuccessorOnlyAfterRestore(t *testing.T) {
	for restored, want := range map[bool][]string{true: {"shop-a"}, false: nil} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{}
			w.proxy("shop-a")
			w.proxy("single")
			w.start(t, audit.Options{Restored: restored})
			require.Equal(t, want, w.closed)
		})
	}
}

func TestAuditor_EndsRestoreWithOneSet(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("single")
		w.instance("news-a")
		w.instance("recreated")
		w.proxy("recreated").Metadata.UID = "older"
		w.listErr = errors.New("503")
		w.sweepErr = errors.New("no worker")
		w.start(t, audit.Options{Restored: true})
		w.after(time.Hour)
		require.Empty(t, w.sweeps, "it would delete what has not been taken back yet")

		w.listErr = nil
		require.Regexp(t, `(?s)pool default/news is newer than the backup.*cannot be taken back.*recreated.*cannot finish`,
			w.after(time.Minute))
		require.Equal(t, []string{"single", "news-a"}, w.adopted)
		require.False(t, w.restoreEnded)
		require.Empty(t, w.after(time.Hour), "the failure is reported once")

		w.sweeps = nil
		w.sweepErr = nil
		w.after(time.Hour)
		require.Equal(t, []gc.Input{{Force: true, MinAge: time.Nanosecond}}, w.sweeps)
		require.True(t, w.restoreEnded)
	})
}

func TestAuditor_KeepsRestoreOpenWhileAnOrphanCannotBeDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-x")
		w.ended["shop-x"] = true
		w.sweepResult.Sweeps = []gc.Sweep{{SweepReport: gcact.SweepReport{Provider: "cloud", Orphans: 1}}}
		w.start(t, audit.Options{Restored: true})
		require.Contains(t, w.after(time.Hour), "cloud: some instances could not be deleted")
		require.False(t, w.restoreEnded)

		w.sweepResult.Sweeps[0].Deleted = 1
		require.Contains(t, w.after(time.Minute), `deleted 1 instance on provider "cloud"`)
		require.True(t, w.restoreEnded)
	})
}

func TestAuditor_NamesUnknownInstanceAlthoughTheSecondListingFails(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("x")
		w.afterList = func() { w.listErr = errors.New("503") }
		require.False(t, w.start(t, audit.Options{}))
		require.Contains(t, w.after(0), "the database does not know these instances")
	})
}
