package cloudapi_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func TestSpread_RotatesACopyByName(t *testing.T) {
	t.Parallel()
	locations, orders := []string{"a", "b", "c"}, map[string]bool{}
	for i := range 30 {
		name := fmt.Sprint("proxy-", i)
		order := cloudapi.Spread(name, locations)
		require.Equal(t, order, cloudapi.Spread(name, locations))
		orders[strings.Join(order, "")] = true
		clear(order)
	}
	require.Equal(t, []string{"abc", "bca", "cab"}, slices.Sorted(maps.Keys(orders)))
	require.Empty(t, cloudapi.Spread("proxy-0", nil))
}
