package lru

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// drain empties a cache and returns its values, oldest first.
func drain(c *Cache[string, int]) (values []int) {
	for _, value, ok := c.GetOldest(); ok; _, value, ok = c.GetOldest() {
		values = append(values, value)
		c.RemoveOldest()
	}
	return values
}

func TestCache_EvictsLeastRecentlyUsed(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		use  func(*Cache[string, int])
		want []int
	}{
		"get":     {func(c *Cache[string, int]) { c.Get("a") }, []int{1, 3}},
		"miss":    {func(c *Cache[string, int]) { c.Get("x") }, []int{2, 3}},
		"peek":    {func(c *Cache[string, int]) { c.Peek("a") }, []int{2, 3}},
		"replace": {func(c *Cache[string, int]) { c.Add("a", 4) }, []int{4, 3}},
	} {
		c := New[string, int](2)
		c.Add("a", 1)
		c.Add("b", 2)
		test.use(c)
		c.Add("c", 3)
		require.Equal(t, test.want, c.Values(), name)
		require.Equal(t, test.want, drain(c), name)
	}
}
