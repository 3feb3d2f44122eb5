package runsummary

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestText_SaysHowACrawlResumes(t *testing.T) {
	t.Parallel()
	began := time.Date(2027, 1, 10, 3, 0, 0, 0, time.Local)
	later := began.Add(5 * time.Hour)
	for name, row := range map[string]struct {
		summary Summary
		want    string
	}{
		"finished without the flag": {Summary{CouldResume: true, ServedPages: 1}, "^$"},
		"unfinished without the flag": {
			Summary{IsUnfinished: true, CouldResume: true, ServedPages: 1}, "^  Unfinished: with --resume 12h",
		},
		"nothing to save": {Summary{IsUnfinished: true, CouldResume: true}, "^$"},
		"nothing saved":   {Summary{IsUnfinished: true, StartedAt: began, CrawlBeganAt: began}, "^$"},
		"an unfinished first run": {
			Summary{IsUnfinished: true, StartedAt: began, CrawlBeganAt: began, ResumableUntil: later},
			"^  Unfinished: the same command continues this crawl until 2027-01-10 08:00\n$",
		},
		"a run that has outlasted the flag": {
			Summary{IsUnfinished: true, StartedAt: began, CrawlBeganAt: began, EndedAt: later, ResumableUntil: later},
			"^  Unfinished: to continue this crawl, raise --resume above its age of 5 hours\n$",
		},
		"a failure without a request": {
			Summary{IsUnfinished: true, ResumableUntil: later, Total: runlink.Site{FromDisk: 7}},
			"^  Unfinished: no site was asked; .* --resume 1s\n$",
		},
		"a finished second run": {
			Summary{StartedAt: later, CrawlBeganAt: began, ResumableUntil: later, Total: runlink.Site{FromDisk: 7}},
			"^  Resumed: 7 answers from disk, for a crawl that began at 2027-01-10 03:00\n$",
		},
	} {
		require.Regexp(t, row.want, row.summary.resumeText(), name)
	}
}

func TestWarnings_TakeAnswersFromDiskForRequests(t *testing.T) {
	t.Parallel()
	var traffic runlink.Traffic
	traffic.Site("shop.example").FromDisk = 1
	traffic.Site("shop.example").AbandonedTunnels = 1
	s := Summary{CommandExitCode: new(0)}
	s.SetTraffic(traffic, NewLedger())
	require.Empty(t, s.Warnings)
	require.EqualValues(t, 1, s.Total.FromDisk)
}
