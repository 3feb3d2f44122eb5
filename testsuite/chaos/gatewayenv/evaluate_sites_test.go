package gatewayenv

import (
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func siteRequest(site, ip string, start int64) request {
	r := served(ip, start, start+1)
	r.site, r.session = site, site
	return r
}

func lostSiteRequest(site string, start int64) request {
	r := siteRequest(site, "", start)
	r.err = io.ErrUnexpectedEOF
	return r
}

// passingSiteFaults has an exit that fails blockedSite from second 100 to 150.
func passingSiteFaults() siteObservations {
	return siteObservations{
		failing:  window{at(100), at(150)},
		exits:    []exitRecord{{ip: "b", failure: http.StatusForbidden, failed: []time.Time{at(100), at(130)}}},
		requests: []request{siteRequest(otherSite, "b", 120), siteRequest(blockedSite, "b", 200)},
	}
}

func TestEvaluate_ReportsEachSiteViolation(t *testing.T) {
	t.Parallel()
	add := func(r request) func(*siteObservations) {
		return func(o *siteObservations) { o.requests = append(o.requests, r) }
	}
	for name, c := range map[string]struct {
		change func(*siteObservations)
		want   string
	}{
		"lost before the fault":  {add(lostSiteRequest(blockedSite, 90)), "lost to blocked.test"},
		"lost after learning":    {add(lostSiteRequest(blockedSite, 115)), "lost to blocked.test"},
		"lost to a readmission":  {add(lostSiteRequest(blockedSite, 160)), "lost to blocked.test"},
		"lost on the other site": {add(lostSiteRequest(otherSite, 101)), "lost to other.test"},
		"sticky id moves":        {add(siteRequest(otherSite, "x", 125)), "sticky id of other.test left b"},
		"ejected":                {func(o *siteObservations) { o.ejections = 1 }, "1 ejections"},
		"avoided for every site": {func(o *siteObservations) { o.requests[0].start = at(101) }, "not used for other.test"},
		"readmitted too late":    {func(o *siteObservations) { o.requests[1].start = at(300) }, "not readmitted"},
		"never tried":            {func(o *siteObservations) { o.exits[0].failed = nil }, "no request for blocked.test"},
		"keeps its turn": {
			func(o *siteObservations) { o.exits[0].failed = slices.Repeat([]time.Time{at(120)}, maxTrials+1) },
			"not avoided",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := passingRun()
			c.change(&o.siteFaults)
			requireOnlyMessage(t, o, c.want)
		})
	}
}

func TestEvaluate_AllowsForLearningAboutASite(t *testing.T) {
	t.Parallel()
	o := passingRun()
	s := &o.siteFaults
	s.exits[0].failed = slices.Repeat([]time.Time{at(114)}, 2*maxTrials)
	s.requests = append(s.requests, lostSiteRequest(blockedSite, 114), siteRequest(blockedSite, "x", 120))
	require.True(t, evaluate(o).report("test").Print(io.Discard))
}
