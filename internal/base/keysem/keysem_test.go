package keysem

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSemaphore_LimitsEachKey(t *testing.T) {
	t.Parallel()
	const limit = 4
	s := New(limit)
	var releases []func()
	for range limit {
		release, err := s.Acquire(t.Context(), "a")
		require.NoError(t, err)
		releases = append(releases, release)
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := s.Acquire(cancelled, "a")
	require.ErrorIs(t, err, context.Canceled, "all slots are taken")
	other, err := s.Acquire(t.Context(), "b")
	require.NoError(t, err, "keys are independent")

	acquired := make(chan func())
	go func() {
		release, _ := s.Acquire(context.WithoutCancel(t.Context()), "a")
		acquired <- release
	}()
	releases[0]()
	(<-acquired)() // the waiter got the released slot
	for _, release := range append(releases[1:], other) {
		release()
	}
	require.Empty(t, s.keys, "unused keys are removed")
}

func TestMutex_ExcludesByKeyUntilTheContextIsDone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var m Mutex[int]
		unlock, err := m.Lock(t.Context(), 1)
		require.NoError(t, err)
		unlockOther, err := m.Lock(t.Context(), 2)
		require.NoError(t, err, "keys are independent")
		unlockOther()

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err = m.Lock(ctx, 1)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		unlock()
		for range 100 { // a select picks any case that is ready
			_, err = m.Lock(ctx, 1)
			require.ErrorIs(t, err, context.DeadlineExceeded, "although the lock is free")
		}
		require.Empty(t, m.keys, "unused keys are removed")
	})
}
