package runsummary

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestText_ShowsTheBusiestExits(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	traffic.AddExit("unused", runlink.Exit{ReadyAtStart: true})
	require.NotContains(t, summaryOf(traffic).Text(), "by exit")
	for n := range int64(8) {
		traffic.AddExit(fmt.Sprint("e", n), runlink.Exit{Requests: n + 1})
	}
	require.Contains(t, summaryOf(traffic).Text(), "Requests by exit: e7×8, e6×7, e5×6, e4×5, e3×4, e2×3, (3 more)×3\n")
}

func TestWarnOfIdleExits_NeedsALongCrawlAndAPaidExitWithoutAnExcuse(t *testing.T) {
	t.Parallel()
	const silent = "^$"
	for name, row := range map[string]struct {
		change func(*runlink.Exit, *Crawl)
		want   string
	}{
		"one connection":  {func(*runlink.Exit, *Crawl) {}, "used 1 of 2 paid exits; .*--user tls-intercept, or lower"},
		"a sticky id":     {func(_ *runlink.Exit, c *Crawl) { c.MayRotate = false }, "exits; to pay for fewer"},
		"a short crawl":   {func(_ *runlink.Exit, c *Crawl) { c.Took = time.Second }, silent},
		"a smaller share": {func(e *runlink.Exit, _ *Crawl) { e.Requests = 20 }, silent},
		"a free exit":     {func(e *runlink.Exit, _ *Crawl) { e.Provider = "local" }, silent},
		"a banned exit":   {func(e *runlink.Exit, _ *Crawl) { e.Failures = 1 }, silent},
		"a late exit":     {func(e *runlink.Exit, _ *Crawl) { e.ReadyAtStart = false }, silent},
	} {
		exit := runlink.Exit{Provider: "cloud", Requests: 1, ReadyAtStart: true}
		crawl := Crawl{Took: time.Hour, MayRotate: true, IsBilled: func(provider string) bool { return provider == "cloud" }}
		row.change(&exit, &crawl)
		var traffic runlink.Traffic
		traffic.Site("shop.example")
		traffic.AddExit("busy", runlink.Exit{Provider: "cloud", Requests: 100, ReadyAtStart: true})
		traffic.AddExit("other", exit)
		s := summaryOf(traffic)
		s.WarnOfIdleExits(crawl)
		require.Regexp(t, row.want, strings.Join(s.Warnings, "\n"), name)
	}
}
