package sitestats

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// refusalCount is the requests of a row that one rule did not allow. They are kept apart from the outcomes, because a
// crawler that meets a disallowed path is working as intended, and must not make the site look as if it failed.
type refusalCount struct {
	rule v1.Rule
	n    int64
	last time.Duration
}

func (c refusalCount) isRecent(now time.Duration) bool { return now-c.last < Steps*Step }

// AddRefusal counts a request that a rule did not allow. run is nil unless the request belongs to a run.
func (t *Table) AddRefusal(token, site string, rule v1.Rule, run *Work) {
	t.mu.Lock()
	defer t.mu.Unlock()
	defer t.trim()
	t.revision++
	refusal := refusalCount{rule: rule, n: 1, last: time.Since(t.origin)}
	ofToken := rowOf(t.tokens, key{token: token})
	ofToken.addRefusals(refusal)
	if site != "" {
		ofSite := rowOf(t.sites, key{token: token, site: site})
		ofSite.addRefusals(refusal)
		addWork(ofToken, ofSite, run, refusal.last)
	}
}

func (r *row) addRefusals(more refusalCount) {
	i := slices.IndexFunc(r.refusals, func(c refusalCount) bool { return c.rule == more.rule })
	if i < 0 {
		r.refusals = append(r.refusals, more)
		return
	}
	r.refusals[i].n += more.n
	r.refusals[i].last = max(r.refusals[i].last, more.last)
}

// sumRefusals returns the Refusals and LastRefusals of a v1.Traffic.
func (r *reporter) sumRefusals(rows []*row) (counts map[v1.Rule]int64, last map[v1.Rule]time.Time) {
	var sum row
	for _, row := range rows {
		for _, c := range row.refusals {
			sum.addRefusals(c)
		}
	}
	if len(sum.refusals) == 0 {
		return nil, nil
	}
	counts = map[v1.Rule]int64{}
	last = map[v1.Rule]time.Time{}
	for _, c := range sum.refusals {
		counts[c.rule] = c.n
		if c.isRecent(r.now) {
			last[c.rule] = r.origin.Add(c.last).UTC()
		}
	}
	return counts, last
}
