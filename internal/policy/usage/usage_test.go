package usage_test

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

func count(token string, day usage.Day, writer string, bytes int64) usage.Count {
	return usage.Count{Key: usage.Key{Subject: usage.Subject{Token: token}, Day: day, Writer: writer}, Bytes: bytes}
}

func TestMerge_KeepsTheLargerCountOfEachKey(t *testing.T) {
	t.Parallel()
	const day = "2026-12-29"
	provider := usage.Count{Key: usage.Key{Subject: usage.Subject{Provider: "shop"}, Day: day, Writer: "a"}, Bytes: 1}
	a := usage.Record{count("shop", day, "b", 7), count("shop", day, "a", 5), provider}
	b := usage.Record{count("shop", day, "a", 9), count("shop", "2026-12-28", "a", 2), count("shop", day, "b", 3)}
	want := usage.Record{
		count("shop", "2026-12-28", "a", 2), count("shop", day, "a", 9), count("shop", day, "b", 7), provider,
	}
	require.Equal(t, want, usage.Merge(a, b))
	require.Equal(t, want, usage.Merge(b, a, b))
	require.Equal(t, count("shop", day, "b", 7), a[0], "the arguments are unchanged")
}

func TestBeyond_ReturnsNewAndLargerCounts(t *testing.T) {
	t.Parallel()
	const day = "2026-12-29"
	r := usage.Record{count("a", day, "w", 5), count("b", day, "w", 5), count("c", day, "w", 5), count("d", day, "w", 5)}
	other := usage.Record{count("a", day, "w", 4), count("b", day, "w", 5), count("c", day, "w", 6)}
	require.Equal(t, usage.Record{r[0], r[3]}, r.Beyond(other))
}

func TestSince_IncludesItsDay(t *testing.T) {
	t.Parallel()
	r := usage.Record{count("a", "2026-11-30", "w", 1), count("a", "2026-12-01", "w", 1)}
	require.Equal(t, r[1:], r.Since("2026-12-01"))
}

func TestDayOf_UsesUTC(t *testing.T) {
	t.Parallel()
	evening := time.Date(2026, 12, 31, 20, 0, 0, 0, time.FixedZone("west", -5*60*60))
	require.Equal(t, usage.Day("2027-01-01"), usage.DayOf(evening))
}

func TestCount_KeepsItsStoredForm(t *testing.T) {
	t.Parallel()
	text, err := json.Marshal(count("shop", "2026-12-29", "w", 5))
	require.NoError(t, err)
	require.JSONEq(t, `{"token":"shop","day":"2026-12-29","writer":"w","bytes":5}`, string(text))
}
