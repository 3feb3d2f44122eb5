package audit_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
)

// beforeCollection is less than the age at which orphan collection deletes an instance.
const beforeCollection = 6 * time.Minute

func recording(changes *[]bool) audit.Options {
	return audit.Options{RecordSecondCopy: func(exists bool) error {
		*changes = append(*changes, exists)
		return nil
	}}
}

func TestAuditor_NoticesTheNewMembersOfAnotherCopyUntilTheyAreGone(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var changes []bool
		w.start(t, recording(&changes))
		w.instance("shop-theirs")
		require.Contains(t, w.after(beforeCollection), "as if from another copy")
		require.Empty(t, w.adopted)

		w.listErr = errors.New("down")
		w.after(time.Hour)
		require.Equal(t, []bool{true}, changes)
		w.listErr = nil
		w.resources = nil
		w.after(beforeCollection)
		require.Equal(t, []bool{true, false}, changes)
	})
}

func TestAuditor_NoticesThatADeletedMemberIsCreatedAgain(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var changes []bool
		w.instance("shop-shared").CreatedAt = time.Now()
		w.proxy("shop-shared")
		w.start(t, recording(&changes))
		w.proxies = nil
		w.instance("shop-terminated")
		w.ended = map[string]bool{"shop-shared": true, "shop-terminated": true}
		require.Contains(t, w.after(beforeCollection), "no proxy uses these instances any more")
		require.Empty(t, changes, "this fleet has created both")

		w.resources[0].CreatedAt = time.Now()
		require.Contains(t, w.after(beforeCollection), "as if from another copy")
	})
}

func TestAuditor_BlamesNoCopyForARestartThatMovesTheCreationTime(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var changes []bool
		vm := w.instance("shop-a")
		vm.CreatedAt = time.Now()
		vm.HasAllocatedID = true
		w.proxy("shop-a")
		w.start(t, recording(&changes))
		w.proxies = nil
		w.ended = map[string]bool{"shop-a": true}
		require.Contains(t, w.after(beforeCollection), "no proxy uses these instances any more")

		vm.CreatedAt = time.Now()
		w.after(beforeCollection)
		require.Empty(t, changes)
	})
}

func TestAuditor_TakesNothingFromAnotherCopyAfterARestart(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("shop-theirs")
		w.start(t, audit.Options{SecondCopy: true})
		require.Empty(t, w.adopted)
		require.Contains(t, w.after(0), "as if from another copy")
	})
}

func TestAuditor_ComparesAtOnceWhenTheProvidersChange(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		changed := make(chan struct{})
		w.instance("shop-a")
		w.proxy("shop-a")
		w.start(t, audit.Options{Changed: changed})
		w.resources[0].Former = true
		changed <- struct{}{}
		require.Contains(t, w.after(time.Second), "the providers file no longer leads to these instances")
	})
}

func TestAuditor_NamesTheInstanceOfADeletedWorkflowSoonAndBlamesNoCopy(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var changes []bool
		opts := recording(&changes)
		opts.NewDatabase = true
		w.start(t, opts)
		w.nextDelay = time.Second // Temporal is busy at the start
		w.after(4 * time.Second)
		w.instance("shop-new")
		w.proxy("shop-new")
		w.after(5 * time.Second)
		w.proxies = nil
		require.Contains(t, w.after(150*time.Second), "adopt --orphans --yes")
		require.Empty(t, changes)
	})
}

func TestAuditor_SparesAProviderUntilAnotherCopyIsRuledOut(t *testing.T) {
	down := errors.New("down")
	for name, doubt := range map[string]func(*world){
		"the provider does not answer": func(w *world) { w.listErr = down },
		"Temporal does not answer":     func(w *world) { w.databaseErr = down },
		"another copy runs":            func(w *world) { w.instance("shop-theirs") },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, w *world) {
				w.start(t, audit.Options{})
				require.Empty(t, w.spared())
				doubt(w)
				w.after(beforeCollection)
				require.Equal(t, []string{"cloud"}, w.spared())

				w.listErr = nil
				w.databaseErr = nil
				w.resources = nil
				w.after(beforeCollection)
				require.Empty(t, w.spared())
			})
		})
	}
}

func TestAuditor_EndsARestoreWithoutDeletingWhatAnotherCopyUses(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.start(t, audit.Options{Restored: true})
		w.instance("shop-theirs")
		require.Contains(t, w.after(time.Hour), "as if from another copy")
		require.Empty(t, w.sweeps)
		require.True(t, w.restoreEnded)
	})
}
