package sitesapi

import (
	"errors"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/peers"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

type listAnswer = peers.Answer[v1.GatewayRequestList]

// listed is the answer of a gateway with requests that arrived at the given minutes.
func listed(id, position string, minutes ...int) listAnswer {
	list := v1.GatewayRequestList{Cursor: id + ":" + position}
	for _, m := range minutes {
		list.Items = append(list.Items, v1.GatewayRequest{At: minute(m)})
	}
	return listAnswer{Name: id, ID: id, Value: list}
}

func TestMergeRequests_KeepsEachGatewaysPosition(t *testing.T) {
	t.Parallel()
	down := listAnswer{Name: "b", Err: errors.New("connection refused")}
	missed := func(a listAnswer) listAnswer {
		a.Value.Missed = true
		return a
	}
	const limit = 3
	for name, tc := range map[string]struct {
		after         string
		a, b          listAnswer
		items, cursor string
		missed        bool
	}{
		"the first list is cut": {"", listed("a", "2", 1, 3), listed("b", "2", 2, 4), "b2 a3 b4 ", "a:2,b:2", false},
		"a later one is not": {
			"a:0,b:0", listed("a", "2", 1, 3), listed("b", "2", 2, 4), "a1 b2 a3 b4 ", "a:2,b:2", false,
		},
		"one is down":             {"a:1,b:5", listed("a", "2", 1), down, "a1 ", "a:2,b:5", false},
		"all are down":            {"a:1,b:5", down, down, "", "a:1,b:5", false},
		"one dropped requests":    {"a:1,b:5", listed("a", "1"), missed(listed("b", "9", 1)), "b1 ", "a:1,b:9", true},
		"one comes":               {"a:1", listed("a", "1"), missed(listed("b", "1", 1)), "b1 ", "a:1,b:1", false},
		"one comes with too many": {"a:1", listed("a", "1"), listed("b", "9", 1, 2, 3), "b1 b2 b3 ", "a:1,b:9", true},
		"one is replaced":         {"a:1,b:5", listed("a", "1"), listed("c", "0"), "", "a:1,c:0,-b:5", true},
		"which is said once":      {"a:1,c:0,-b:5", listed("a", "1"), listed("c", "0"), "", "a:1,c:0,-b:5", false},
		"one is listed again":     {"a:1,-b:5", listed("a", "1"), listed("b", "6", 1), "b1 ", "a:1,b:6", false},
	} {
		after, err := parseCursor(tc.after)
		require.NoError(t, err)
		got := mergeRequests([]listAnswer{tc.a, tc.b}, after, limit)
		items := ""
		for _, item := range got.Items {
			items += item.Gateway + strconv.Itoa(item.At.Minute()) + " "
		}
		require.Equal(t, tc.items, items, name)
		require.Equal(t, tc.cursor, got.Cursor, name)
		require.Equal(t, tc.missed, got.Missed, name)
	}
}

func TestMergeRequests_BoundsTheCursor(t *testing.T) {
	t.Parallel()
	var after cursor
	for i := range 2 * maxSilentMarks {
		var err error
		after, err = parseCursor(mergeRequests([]listAnswer{listed(strconv.Itoa(i), "1")}, after, 1).Cursor)
		require.NoError(t, err)
	}
	require.Len(t, after, 1+maxSilentMarks)
	require.True(t, after.has(strconv.Itoa(2*maxSilentMarks-2)), "the latest to leave is kept")
}

func TestMergeRequests_BeginsAtTheLatestStart(t *testing.T) {
	t.Parallel()
	answers := []listAnswer{listed("a", "1"), listed("b", "1"), listed("of-an-older-release", "1")}
	answers[0].Value.Since = minute(1)
	answers[1].Value.Since = minute(5)
	require.Equal(t, minute(5), mergeRequests(answers, nil, 1).Since)
}
