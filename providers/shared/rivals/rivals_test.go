package rivals

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// show gives w the readings of one firewall, and returns the time of the last. They are a minute apart, but one with
// "soon" follows within a second.
func show(w *Watch, readings string) time.Time {
	named := map[string]netip.Prefix{
		"self": netip.MustParsePrefix("192.0.2.1/32"), "former": netip.MustParsePrefix("192.0.2.2/32"),
		"other": netip.MustParsePrefix("198.51.100.1/32"), "third": netip.MustParsePrefix("198.51.100.2/32"),
		"all": netip.MustParsePrefix("0.0.0.0/0"),
	}
	w.Want([]netip.Prefix{named["self"], named["former"]})
	now := time.Unix(0, 0)
	for reading := range strings.SplitSeq(readings, ", ") {
		reading, isSoon := strings.CutPrefix(reading, "soon ")
		now = now.Add(time.Second)
		if !isSoon {
			now = now.Add(time.Minute)
		}
		var admitted []netip.Prefix
		for name := range strings.FieldsSeq(reading) {
			admitted = append(admitted, named[name])
		}
		w.Saw("port 1", admitted, named["self"], now)
		w.Saw("port 2", []netip.Prefix{named["self"]}, named["self"], now)
	}
	return now
}

func TestWatch_TellsAnotherWriterFromAStrayAddress(t *testing.T) {
	t.Parallel()
	for readings, want := range map[string]string{
		"self, other":                        "[198.51.100.1]",
		"other, self, self other":            "[198.51.100.1]",
		"self, self other, self, self other": "[198.51.100.1]",
		"other, other, self, self":           "[]", // this machine's address before the start
		"other, self other, self":            "[]", // an update in two steps
		"other, self, soon other, self":      "[]", // a read that lags
		"self, self other, self other":       "[]", // added by hand, and not removed yet
		"self, former, self, self former":    "[]",
		"self, all, self, all":               "[]",
		"self, other third":                  "[]",
	} {
		var w Watch
		show(&w, readings)
		found, since := w.Found()
		require.Equal(t, want, fmt.Sprint(found), readings)
		require.Equal(t, len(found) == 0, since.IsZero(), readings)
		require.Len(t, w.Want(nil), len(found), readings)
	}
}

func TestWatch_ReportsAFightOnlyWhileItGoesOn(t *testing.T) {
	t.Parallel()
	const fight = "self, other, soon self, other, soon self"
	for readings, want := range map[string]string{
		fight:                        "[198.51.100.1]",
		fight + ", self, self":       "[198.51.100.1]",
		fight + ", self, self, self": "[]",
		"self, other" + strings.Repeat(", soon self, soon other", 3): "[198.51.100.1]", // listings in quick succession

		fight + ", third": "[198.51.100.1 198.51.100.2]",

		"other, self, other, self":                  "[]", // the last write of a worker that was being replaced
		"self, other, other, other":                 "[]", // one write, which this process fails to undo
		"self, other, soon self, soon other":        "[]", // one write, and a read that lags
		"self, other, self, self, self, third":      "[]", // two restarts
		"self, former, self, former, self, former":  "[]",
		"self, self other, self, self other, self":  "[]",
		"other, self, self other, self, self other": "[198.51.100.1]", // a rival that admits this machine too
	} {
		w := Watch{ReportOnly: true}
		now := show(&w, readings)
		require.Equal(t, want, fmt.Sprint(w.Fighting(now)), readings)
		require.Empty(t, w.Want(nil), readings)
	}
}
