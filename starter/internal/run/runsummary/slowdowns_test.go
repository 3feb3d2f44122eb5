package runsummary

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestWarnings_AdviseOnEachCauseOfASlowdown(t *testing.T) {
	t.Parallel()
	warnings := func(slowdowns map[string]*v1.Slowdown) string {
		traffic := runlink.Traffic{Slowdowns: slowdowns}
		for site := range slowdowns {
			traffic.Site(site).Requests = 10
		}
		s := Summary{EndedAt: time.Time{}.Add(time.Hour)}
		s.SetTraffic(traffic, NewLedger())
		return strings.Join(s.Warnings, "\n")
	}
	slowdowns := map[string]*v1.Slowdown{"slow.example": {SpacingSeconds: 4, ResponseSeconds: 8}}
	require.Regexp(t, `^slow.example was slowed .* 8s to answer through the exits\n.*concurrency: 8.*$`,
		warnings(slowdowns))
	slowdowns["a.example"] = &v1.Slowdown{SpacingSeconds: 20, Status: 429}
	require.Regexp(t, `leave them out\n.*concurrency: 8.*$`, warnings(slowdowns))
}

func TestWarnings_NameASlowdownThatHasMatteredToTheRun(t *testing.T) {
	t.Parallel()
	const warning = `^a.example was slowed to as little as one request every 20s, .* 429\n.*leave them out$`
	for name, row := range map[string]struct {
		slowed, others int64
		want           string
	}{
		"the only site":           {10, 0, warning},
		"a site that took long":   {100, 10_000, warning},
		"a site of a broad crawl": {10, 10_000, "^$"},
		"another crawler's site":  {0, 10, "^$"},
	} {
		var traffic runlink.Traffic
		traffic.Site("a.example").Requests = row.slowed
		traffic.Site("b.example").Requests = row.others
		for _, spacing := range []float64{5, 20, 3} {
			slowdown := &v1.Slowdown{SpacingSeconds: spacing, Status: 429}
			traffic.Add(&runlink.Traffic{Slowdowns: map[string]*v1.Slowdown{"a.example": slowdown}})
		}
		s := Summary{EndedAt: time.Time{}.Add(time.Hour)}
		s.SetTraffic(traffic, NewLedger())
		require.Regexp(t, row.want, strings.Join(s.Warnings, "\n"), name)
	}
}
