package ceiling

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func inBubble(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, test)
}

func pass(d time.Duration) { <-time.After(d) }

func limit(b providers.Provider, n int, dir string) *Limit {
	return Attach(b, "cloud", n, NewLedger(dir, "cloud", false))
}

func create(t *testing.T, l *Limit, uid string) error {
	t.Helper()
	_, err := l.Create(t.Context(), providers.CreateRequest{UID: uid})
	return err
}

func requireRefused(t *testing.T, l *Limit, uid string) {
	t.Helper()
	err := create(t, l, uid)
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorAs(t, err, new(*ReachedError))
}

func TestCreate_AdmitsExactlyTheCeilingWithOneListing(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("adopted")
		l := limit(b, 5, "")
		var creates sync.WaitGroup
		for i := range 500 {
			creates.Go(func() { _ = create(t, l, fmt.Sprint(i)) })
		}
		creates.Wait()
		require.Equal(t, 5, b.peak)
		require.Equal(t, 1, b.listings)
		require.EqualError(t, create(t, l, "more"), "cloud: create: QuotaExceeded: maxInstances is 5, and the provider "+
			"has 5, counting those that are being created or deleted")
		require.Equal(t, new(5), Of(l))
		require.Nil(t, Of(b))
	})
}

func TestCreate_RepeatsAtAndAboveTheCeiling(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("a", "b")
		l := limit(b, 2, "")
		require.NoError(t, create(t, l, "a"))
		b.listErr = failure(providers.ErrTransient, providers.OpList)
		pass(time.Hour)
		require.NoError(t, create(t, l, "b"), "a repeat needs no listing")

		b.listErr = nil
		lowered := Attach(b, "cloud", 1, l.ledger)
		require.NoError(t, create(t, lowered, "a"))
		pass(time.Hour)
		b.vanish("a")
		requireRefused(t, lowered, "a")
	})
}

func TestCreate_WaitsForADeletionToEndButNoLonger(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend()
		b.deleteTime = time.Second
		l := limit(b, 1, "")
		require.NoError(t, create(t, l, "a"))
		require.NoError(t, l.Delete(t.Context(), "a"))
		requireRefused(t, l, "b")

		pass(b.deleteTime)
		_, err := l.Get(t.Context(), "a")
		require.ErrorIs(t, err, providers.ErrNotFound)
		pass(time.Millisecond)
		require.NoError(t, create(t, l, "b"))
	})
}

func TestGet_DoesNotFreeTheSlotOfAnInstanceThatIsNotVisibleYet(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := limit(newBackend(), 1, "")
		require.NoError(t, create(t, l, "a"))
		_, err := l.Get(t.Context(), "a")
		require.ErrorIs(t, err, providers.ErrNotFound)
		pass(time.Second)
		requireRefused(t, l, "b")
	})
}

func TestGet_KeepsTheSlotOfAnInstanceThatItFindsOrCannotRead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("a")
		l := limit(b, 1, "")
		requireRefused(t, l, "b")
		b.unread = []string{"a"}
		for _, b.getErr = range []error{nil, failure(providers.ErrTransient, providers.OpGet)} {
			_, _ = l.Get(t.Context(), "a")
			pass(time.Hour)
			requireRefused(t, l, "b")
		}
	})
}

func TestCreate_FreesTheSlotOfAFailureOnlyIfNothingWasMade(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend()
		l := limit(b, 1, "")
		b.createErr = failure(providers.ErrQuotaExceeded, providers.OpCreate)
		require.Error(t, create(t, l, "sold out"))
		b.createErr = nil
		pass(time.Millisecond)
		require.NoError(t, create(t, l, "fails later"))

		b.vanish("fails later")
		b.getErr = failure(providers.ErrQuotaExceeded, providers.OpCreate)
		_, err := l.Get(t.Context(), "fails later")
		require.True(t, providers.IsCreateFailed(err))
		pass(time.Millisecond)
		b.createErr = failure(providers.ErrTransient, providers.OpCreate)
		require.ErrorContains(t, create(t, l, "lost answer"), "injected")

		b.createErr = failure(providers.ErrPermanent, providers.OpCreate)
		require.ErrorContains(t, create(t, l, "lost answer"), "injected")
		pass(time.Second)
		requireRefused(t, l, "next")
	})
}

// hanging takes two minutes to accept a create.
type hanging struct{ *backend }

func (h hanging) Create(ctx context.Context, req providers.CreateRequest) (string, error) {
	pass(2 * time.Minute)
	return h.backend.Create(ctx, req)
}

func TestLedger_LeavesACreateInFlightToTheNextProcess(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend()
		dir := filepath.Join(t.TempDir(), "new")
		go func() { _ = create(t, limit(hanging{b}, 1, dir), "a") }()
		pass(90 * time.Second)
		next := limit(b, 1, dir)
		requireRefused(t, next, "b")
		require.NoError(t, create(t, next, "a"))
		pass(time.Minute)
		require.Equal(t, 1, b.peak)
	})
}

func TestLedger_WaitsAMinuteIfItCannotKnowItsPredecessor(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "ceiling-cloud.json"), []byte(`{"slots":`), 0o600))
		for _, ledger := range []*Ledger{NewLedger("", "cloud", true), NewLedger(dir, "cloud", false)} {
			l := Attach(newBackend("old"), "cloud", 2, ledger)
			err := create(t, l, "a")
			require.ErrorIs(t, err, providers.ErrQuotaExceeded)
			require.Equal(t, time.Minute, providers.RetryAfter(err))
			require.NoError(t, create(t, l, "old"))
			pass(time.Minute)
			require.NoError(t, create(t, l, "a"))
		}
	})
}

func TestLedger_OutlastsItsDirectory(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "state")
		l := limit(newBackend(), 1, dir)
		require.NoError(t, create(t, l, "a"))
		require.NoError(t, os.RemoveAll(dir))
		requireRefused(t, l, "b")
	})
}

func TestCreate_SendsNothingThatItCannotCountOrRecord(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("hidden")
		l := limit(b, 5, "")
		b.listErr = failure(providers.ErrPermanent, providers.OpList)
		require.Equal(t, providers.ErrPermanent, providers.ClassOf(create(t, l, "a")))
		b.listErr = nil
		b.unread = []string{"hidden"}
		require.ErrorContains(t, create(t, l, "a"), "Transient: maxInstances: the instances cannot be counted while "+
			"these cannot be read: hidden")

		b.unread = nil
		dir := t.TempDir()
		require.NoError(t, os.Mkdir(filepath.Join(dir, "ceiling-cloud.json"), 0o700))
		require.ErrorContains(t, create(t, limit(b, 5, dir), "a"), "Transient: maxInstances: cannot record")

		frozen := NewLedger(t.TempDir(), "cloud", false)
		unlock, err := frozen.lock(t.Context())
		require.NoError(t, err)
		defer unlock()
		require.ErrorContains(t, create(t, limit(b, 5, filepath.Dir(frozen.path)), "a"), "cannot record the instances: lock")
		require.Zero(t, b.peak)

		b.pending = []string{"another worker's"}
		require.NoError(t, create(t, limit(b, 5, ""), "a"), "a create under way hides no location")
	})
}

func TestCreate_KeepsTheSlotsOfAZoneThatIsDownAndReusesTheOthers(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("in the outage", "elsewhere")
		l := limit(b, 2, "")
		requireRefused(t, l, "a")
		b.unread = []string{"in the outage"}
		b.vanish("elsewhere")
		pass(time.Hour)
		requireRefused(t, l, "a")

		_, err := l.Get(t.Context(), "elsewhere")
		require.ErrorIs(t, err, providers.ErrNotFound)
		require.NoError(t, create(t, l, "a"))
		requireRefused(t, l, "b")
	})
}

func TestLimit_NeverExceedsTheCeilingThroughKillsAndFaults(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const ceiling = 3
		random := rand.New(rand.NewPCG(79, 1))
		b := newBackend()
		dir := t.TempDir()
		l := limit(b, ceiling, dir)
		created := 0
		for range 1500 {
			uid := fmt.Sprint(random.IntN(6))
			b.createErr = []error{
				nil, nil, failure(providers.ErrTransient, providers.OpCreate), failure(providers.ErrPermanent, providers.OpCreate),
			}[random.IntN(4)]
			switch random.IntN(8) {
			case 0:
				l = limit(b, ceiling, dir)
			case 1:
				_ = l.Delete(t.Context(), uid)
			case 2:
				_, _ = l.Get(t.Context(), uid)
			case 3:
				b.vanish(uid)
			case 4:
				b.unread = []string{uid}[:random.IntN(2)]
			default:
				if err := create(t, l, uid); !errors.Is(err, providers.ErrQuotaExceeded) {
					created++
				}
			}
			pass(time.Duration(random.IntN(20_000)) * time.Millisecond)
		}
		require.Equal(t, ceiling, b.peak)
		require.Greater(t, created, 200)
	})
}
