package keysem

import (
	"context"
	"testing"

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
