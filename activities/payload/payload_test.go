package payload

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTake_ReturnsPrefixThatFits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		budget Budget
		want   int
	}{
		{Budget{Lines: 9, Bytes: 99}, 3},
		{Budget{Lines: 2, Bytes: 99}, 2},
		{Budget{Lines: 9, Bytes: 10}, 2},
		{Budget{}, 0},
	} {
		require.Len(t, Take(&tc.budget, []string{"aa", "bb", "cc"}), tc.want) // four bytes and a comma each
	}
	b := Budget{Lines: 9, Bytes: 6}
	require.Len(t, Take(&b, []string{"aa", "bb"}), 1)
	require.Empty(t, Take(&b, []string{""}), "the budget is exhausted after the first dropped item")
}

func TestSummarizeOmitted_CountsOverflow(t *testing.T) {
	t.Parallel()
	require.Nil(t, SummarizeOmitted(nil))
	got := SummarizeOmitted(make([]string, 60))
	require.Len(t, got, 51)
	require.Equal(t, "and 10 more", got[50])
}
