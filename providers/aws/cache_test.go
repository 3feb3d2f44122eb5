package aws

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCache_KeepsOnlySuccessesUntilTheyExpire(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var c cache[string, int]
		get := func(value int, err error) int {
			got, _ := c.get(t.Context(), "key", func() (int, error) { return value, err })
			return got
		}
		get(1, errors.New("unreachable"))
		require.Equal(t, 2, get(2, nil))
		require.Equal(t, 2, get(3, nil))
		<-time.After(cacheTTL + time.Second)
		require.Equal(t, 4, get(4, nil))
	})
}
