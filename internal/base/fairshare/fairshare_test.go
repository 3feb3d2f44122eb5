package fairshare

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSplit_TakesFromLargestOwner(t *testing.T) {
	t.Parallel()
	items := strings.Fields("a1 a2 a3 b1 ccccc")
	for limit, want := range map[int]string{
		0: "", 2: "a1", 5: "a1 b1", 10: "a1 b1 a2", 12: "a1 b1 a2 ccccc", 13: "a1 b1 a2 ccccc a3",
	} {
		keep, drop := Split(items, limit, func(s string) (string, int) { return s[:1], len(s) })
		assert.Equal(t, want, strings.Join(keep, " "))
		assert.ElementsMatch(t, items, append(keep, drop...))
	}
}
