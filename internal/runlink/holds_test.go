package runlink

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestHolds_KeepTheLatestOfEachSiteAndKindUntilItEnds(t *testing.T) {
	t.Parallel()
	now := time.Now()
	replaced := Hold{Site: "a.example", Until: now.Add(2 * time.Hour)}
	latest := Hold{Site: "a.example", Until: now.Add(time.Hour)}
	otherKind := Hold{Site: "a.example", ClientKind: 1, Until: now.Add(time.Hour)}
	ended := Hold{Site: "b.example", Until: now.Add(-time.Hour)}

	var holds Holds
	holds.Add(replaced, otherKind, ended)
	holds.Add(latest)
	require.ElementsMatch(t, []Hold{latest, otherKind}, holds.List())
}
