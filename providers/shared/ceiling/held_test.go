package ceiling

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

// proxies is the record of a fleet whose instances have their UID as their ID.
type proxies struct {
	ids []string
	err error
}

func (p *proxies) limit(b *backend, n int, dir string) *Limit {
	l := limit(b, n, dir)
	l.CountHeld(func(context.Context, string) (held []providers.Instance, _ error) {
		for _, id := range p.ids {
			held = append(held, providers.Instance{ID: id, UID: id})
		}
		return held, p.err
	})
	return l
}

func TestCreate_CountsWhatOnlyTheProxiesShow(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		fleet := &proxies{ids: []string{"listed", "elsewhere"}}
		l := fleet.limit(newBackend("listed"), 3, "") // a new worker, without a file
		require.NoError(t, create(t, l, "third"))
		pass(time.Hour)
		requireRefused(t, l, "fourth")
	})
}

func TestCreate_TakesTheSlotOfAnUnlistedInstanceThatIsGone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		fleet := &proxies{ids: []string{"elsewhere"}}
		l := fleet.limit(newBackend(), 1, "")
		requireRefused(t, l, "next")
		pass(time.Second)
		_, err := l.Get(t.Context(), "elsewhere")
		require.ErrorIs(t, err, providers.ErrNotFound)
		pass(time.Second)
		require.NoError(t, create(t, l, "next"), "although the proxy's record lags")
	})
}

func TestCreate_CountsAnUnreachableInstanceUntilItsProxyIsDeleted(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend()
		b.getErr = failure(providers.ErrPermanent, providers.OpGet)
		fleet := &proxies{ids: []string{"on a removed host"}}
		l := fleet.limit(b, 1, "")
		_, err := l.Get(t.Context(), "on a removed host")
		require.Error(t, err)
		requireRefused(t, l, "next")

		fleet.ids = nil
		pass(listingLife)
		require.NoError(t, create(t, l, "next"))
	})
}

func TestCreate_FreesNoSlotWhileTheProxiesCannotBeRead(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend()
		dir := t.TempDir()
		fleet := &proxies{err: errors.New("no Temporal")}
		l := fleet.limit(b, 2, dir)
		err := create(t, l, "a")
		require.ErrorIs(t, err, providers.ErrTransient)
		require.ErrorContains(t, err, "no Temporal")

		*fleet = proxies{ids: []string{"elsewhere"}}
		pass(listingLife)
		room, err := l.Room(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, room)

		*fleet = proxies{err: errors.New("no Temporal")}
		pass(time.Hour)
		restarted := fleet.limit(b, 2, dir)
		require.NoError(t, create(t, restarted, "a"))
		requireRefused(t, restarted, "b")
	})
}

func TestCreate_SharesOneWaitForSlowProxies(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := limit(newBackend(), 10, "")
		l.CountHeld(func(context.Context, string) ([]providers.Instance, error) {
			pass(heldTimeout - time.Second)
			return nil, nil
		})
		start := time.Now()
		errs := make([]error, 10)
		var creates sync.WaitGroup
		for i := range errs {
			creates.Go(func() { errs[i] = create(t, l, fmt.Sprint(i)) })
		}
		creates.Wait()
		require.NoError(t, errors.Join(errs...))
		require.Less(t, time.Since(start), heldTimeout)
	})
}

func TestRoom_CountsAListedInstanceOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := limit(newBackend("a", "b"), 3, "")
		l.CountHeld(func(context.Context, string) ([]providers.Instance, error) {
			return []providers.Instance{{ID: "a", UID: "no longer on it"}, {ID: "its predecessor", UID: "b"}}, nil
		})
		room, err := l.Room(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, room)
	})
}

func TestRoom_CountsAnUnlistedInstanceThatGetFindsAgain(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		b := newBackend("elsewhere")
		b.unread = []string{"elsewhere"}
		l := (&proxies{ids: []string{"elsewhere"}}).limit(b, 1, "")

		b.getErr = failure(providers.ErrNotFound, providers.OpGet)
		_, err := l.Get(t.Context(), "elsewhere")
		require.ErrorIs(t, err, providers.ErrNotFound)
		b.getErr = nil
		_, err = l.Get(t.Context(), "elsewhere")
		require.NoError(t, err)

		room, err := l.Room(t.Context())
		require.NoError(t, err)
		require.Zero(t, room)
	})
}

func TestMissedIDs_AreForgottenAfterTheirLife(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var missed missedIDs
		held := []providers.Instance{{ID: "old"}, {ID: "recent"}}
		missed.add("old")
		pass(missedLife)
		missed.add("recent")
		require.Empty(t, missed.without(held))
		pass(time.Second)
		missed.add("other")
		require.Equal(t, held[:1], missed.without(held))
	})
}
