package runsummary

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestDescribeLostHosts_TellsALostSiteFromTheOrdinaryLosses(t *testing.T) {
	t.Parallel()
	type group struct {
		count int
		host  runlink.Host
	}
	live := func(count int, pages int64) group { return group{count, runlink.Host{Served: pages}} }
	linked := func(count int, cause runlink.Cause, requests int64) group {
		losses := []runlink.Loss{{Cause: cause, Count: requests}}
		return group{count, runlink.Host{Losses: losses}}
	}
	atStart := func(count int, cause runlink.Cause, requests int64) group {
		g := linked(count, cause, requests)
		g.host.LostWithoutReferer = runlink.HTTPS
		return g
	}
	with := func(g group, change func(*runlink.Host)) group {
		change(&g.host)
		return g
	}
	const dead = runlink.LostToError
	servesRobots := func(h *runlink.Host) {
		h.Served++
		h.RobotsServed++
	}
	servesPage := func(h *runlink.Host) { h.Served++ }
	hasDisallowedPages := func(h *runlink.Host) {
		h.AddLoss(runlink.Loss{Cause: runlink.LostToRule, Rule: v1.RuleRobots, Count: 100})
	}
	isPlain := func(h *runlink.Host) { h.LostWithoutReferer = runlink.HTTP }

	lostLinks := func(links ...uint64) func(*runlink.Host) {
		return func(h *runlink.Host) {
			for _, link := range links {
				var later runlink.Host
				later.NoteLostURL(link)
				h.Add(&later)
			}
		}
	}

	const oneOfFive = "no page has come from 1 of 5 hosts: a0.example"
	for name, row := range map[string]struct {
		groups         []group
		others         *runlink.Host
		sendsNoReferer bool
		want           string
	}{
		"no request":  {},
		"all is well": {groups: []group{live(5, 10)}},

		"a tenth of both": {
			groups: []group{linked(1, dead, 3), live(9, 3)}, want: "no page has come from 1 of 10 hosts: a0.example",
		},
		"just too few hosts":    {groups: []group{linked(1, dead, 30), live(10, 3)}},
		"just too few requests": {groups: []group{linked(1, dead, 3), live(4, 7)}},
		"one broken link":       {groups: []group{linked(1, dead, 3), live(1, 500)}},
		"a broad crawl":         {groups: []group{linked(200, dead, 3), atStart(16, dead, 3), live(800, 20)}},

		"retries of one link": {groups: []group{with(linked(1, dead, 9), lostLinks(7, 7, 7)), live(4, 9)}},
		"two links":           {groups: []group{with(linked(1, dead, 9), lostLinks(7, 8)), live(4, 9)}, want: oneOfFive},
		"a link and a start":  {groups: []group{with(linked(1, dead, 9), lostLinks(0, 7)), live(4, 9)}, want: oneOfFive},

		"one of five start URLs":    {groups: []group{atStart(1, dead, 3), live(4, 500)}, want: oneOfFive},
		"a fifth of a long list":    {groups: []group{atStart(40, dead, 3), live(160, 20)}},
		"one of eleven start URLs":  {groups: []group{atStart(1, dead, 3), live(10, 500)}},
		"a link from HTTPS to HTTP": {groups: []group{with(atStart(1, dead, 3), isPlain), live(4, 500)}},
		"a crawler without Referer": {groups: []group{atStart(1, dead, 3), live(4, 500)}, sendsNoReferer: true},

		"error statuses": {groups: []group{linked(1, runlink.LostToStatus, 9), live(4, 9)}, want: oneOfFive},
		"endless pauses": {groups: []group{linked(1, runlink.LostToPause, 9), live(4, 9)}, want: oneOfFive},
		"no exit":        {groups: []group{linked(1, runlink.LostWithoutExit, 9), live(4, 9)}, want: oneOfFive},

		"one page":                 {groups: []group{with(atStart(1, dead, 99), servesPage), live(4, 9)}},
		"robots.txt and no page":   {groups: []group{with(linked(1, dead, 9), servesRobots), live(4, 9)}, want: oneOfFive},
		"robots.txt and no wishes": {groups: []group{with(live(1, 0), servesRobots), live(4, 1)}},

		"refused by a rule":  {groups: []group{atStart(1, runlink.LostToRule, 9), live(4, 9)}},
		"refused as private": {groups: []group{atStart(1, runlink.LostAsPrivate, 9), live(4, 9)}},
		"beside refused hosts": {
			groups: []group{linked(1, dead, 9), live(4, 9), linked(50, runlink.LostToRule, 9)}, want: oneOfFive,
		},
		"refusals add no weight": {groups: []group{with(linked(1, dead, 1), hasDisallowedPages), live(4, 9)}},

		"too many hosts to tell apart": {
			groups: []group{linked(5, dead, 3), live(5, 3)}, others: &runlink.Host{Served: 1000},
			want: "no page has come from 5 of the first 10 hosts: a0.example, a1.example, a2.example and 2 more",
		},
		"the rest is not one host": {groups: []group{live(5, 3)}, others: new(atStart(1, dead, 1000).host)},
	} {
		all := hosts{}
		for i, g := range row.groups {
			for j := range g.count {
				all[fmt.Sprintf("%c%d.example", 'a'+i, j)] = &g.host
			}
		}
		if row.others != nil {
			all[runlink.Others] = row.others
		}
		withReferer := runlink.HTTPS
		if row.sendsNoReferer {
			withReferer = 0
		}
		assert.Equal(t, row.want, describeLostHosts(all, withReferer), name)
	}
}

func TestConcerns_NameALostHost(t *testing.T) {
	t.Parallel()
	s := crawlOf(t, hosts{
		"shop.example": {Served: 10},
		"dead.example": {Losses: []runlink.Loss{failed(runlink.ForPage, runlink.LostToError)}},
	}, nil)
	require.Equal(t, []string{"no page has come from 1 of 2 hosts: dead.example"}, s.Concerns(true))
}
