package cloudapi_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// boots is a BootCache whose listings show the instances 1 to 4, each as its ID.
type boots struct {
	cloudapi.BootCache[int64]
	listings int
}

func tracking(ids ...int64) *boots {
	b := &boots{}
	for _, id := range ids {
		b.Track(time.Now(), id, true)
	}
	return b
}

func (b *boots) lookup(t *testing.T, id int64) *int64 {
	t.Helper()
	got, err := b.Lookup(t.Context(), time.Now, id, func() (map[int64]*int64, error) {
		b.listings++
		return map[int64]*int64{1: new(int64(1)), 2: new(int64(2)), 3: new(int64(3)), 4: new(int64(4))}, nil
	})
	assert.NoError(t, err)
	return got
}

func TestBootCache_AnswersEachTrackedInstanceOncePerListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := tracking(1, 2, 3)
		require.Equal(t, new(int64(1)), b.lookup(t, 1))
		require.Equal(t, new(int64(2)), b.lookup(t, 2))
		require.Nil(t, b.lookup(t, 1), "an entry answers once")
		require.Nil(t, b.lookup(t, 4), "listed, but never seen booting")
		b.Track(time.Now(), 3, true)
		require.Nil(t, b.lookup(t, 3), "read since the listing")
		require.Equal(t, 1, b.listings)
		<-time.After(5 * time.Second)
		require.NotNil(t, b.lookup(t, 1))
		require.Equal(t, 2, b.listings)
	})
}

func TestBootCache_DoesNotListForFewInstances(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := tracking(1, 2, 3)
		b.Track(time.Now(), 3, false)
		require.Nil(t, b.lookup(t, 1))
		<-time.After(2 * time.Minute)
		b.Track(time.Now(), 4, true)
		require.Nil(t, b.lookup(t, 4), "the others are forgotten")
		require.Zero(t, b.listings)
	})
}

func TestBootCache_WaitersDoNotRepeatAFailedListing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, result := tracking(1, 2, 3), make(chan error)
		stalled := func() (map[int64]*int64, error) { return nil, <-result }
		go func() {
			_, err := b.Lookup(t.Context(), time.Now, 1, stalled)
			assert.ErrorIs(t, err, errDown)
		}()
		synctest.Wait()
		go func() { assert.Nil(t, b.lookup(t, 2)) }()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := b.Lookup(ctx, time.Now, 3, stalled)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		result <- errDown
		synctest.Wait()
		require.Zero(t, b.listings)
	})
}
