package rivals

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestWatch_TellsAnotherWriterFromAStrayAddress(t *testing.T) {
	t.Parallel()
	named := map[string]netip.Prefix{
		"self": netip.MustParsePrefix("192.0.2.1/32"), "former": netip.MustParsePrefix("192.0.2.2/32"),
		"other": netip.MustParsePrefix("198.51.100.1/32"), "third": netip.MustParsePrefix("198.51.100.2/32"),
		"all": netip.MustParsePrefix("0.0.0.0/0"),
	}
	// Readings are a minute apart, but one with "soon" follows within a second.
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
		found, since := w.Found()
		require.Equal(t, want, fmt.Sprint(found), readings)
		require.Equal(t, len(found) == 0, since.IsZero(), readings)
		require.Len(t, w.Want(nil), len(found), readings)
	}
}
