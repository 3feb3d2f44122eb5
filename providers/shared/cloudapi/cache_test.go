package cloudapi_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

var errDown = errors.New("unreachable")

type numbers struct{ cloudapi.Cache[string, int] }

func (c *numbers) load(ctx context.Context, key string, value int, fetchErr error) (int, error) {
	return c.Load(ctx, time.Now, key, time.Minute, func() (int, error) { return value, fetchErr })
}

// stall starts a fetch of key, which returns 1 and what is sent to the channel.
func (c *numbers) stall(ctx context.Context, key string) chan<- error {
	result := make(chan error)
	go func() { _, _ = c.Load(ctx, time.Now, key, time.Minute, func() (int, error) { return 1, <-result }) }()
	synctest.Wait()
	return result
}

func TestCache_EntriesExpireSeparately(t *testing.T) {
	t.Parallel()
	var c numbers
	start := time.Unix(0, 0)
	c.Put(start, "short", 1, time.Second)
	c.Put(start, "long", 2, time.Hour)
	_, ok := c.Get(start.Add(time.Second), "short")
	require.False(t, ok)
	c.Put(start.Add(time.Minute), "later", 3, time.Second)
	value, _ := c.Get(start.Add(time.Minute), "long")
	require.Equal(t, 2, value)
	c.Clear()
	_, ok = c.Get(start, "long")
	require.False(t, ok)
}

func TestCache_KeepsOnlySuccessesUntilTheyExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c numbers
		get := func(value int) int {
			got, err := c.load(t.Context(), "key", value, nil)
			require.NoError(t, err)
			return got
		}
		_, err := c.load(t.Context(), "key", 1, errDown)
		require.ErrorIs(t, err, errDown)
		require.Equal(t, 2, get(2))
		require.Equal(t, 2, get(3))
		<-time.After(time.Minute)
		require.Equal(t, 4, get(4))
	})
}

func TestCache_WaitersShareOneSuccessfulFetch(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		first error
		clear bool
		want  int
	}{
		"the first succeeds":       {want: 1},
		"the first fails":          {first: errDown, want: 2},
		"cleared during the first": {clear: true, want: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var c numbers
			var fetches, answered atomic.Int32
			first := c.stall(t.Context(), "key")
			for range 5 {
				go func() {
					got, err := c.Load(t.Context(), time.Now, "key", time.Minute, func() (int, error) {
						return 1 + int(fetches.Add(1)), nil
					})
					assert.NoError(t, err, name)
					assert.Equal(t, tc.want, got, name)
					answered.Add(1)
				}()
			}
			synctest.Wait()
			if tc.clear {
				c.Clear()
			}
			first <- tc.first
			synctest.Wait()
			require.EqualValues(t, 5, answered.Load(), name)
		})
	}
}

func TestCache_StalledFetchBlocksOnlyItsKeyAndOnlyUntilTheDeadline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c numbers
		defer close(c.stall(t.Context(), "stalled"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		got, err := c.load(ctx, "other", 2, nil)
		require.NoError(t, err)
		require.Equal(t, 2, got)
		_, err = c.load(ctx, "stalled", 3, nil)
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}
