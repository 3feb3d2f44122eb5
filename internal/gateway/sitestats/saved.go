package sitestats

import (
	"maps"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/lru"
)

// Saved is the content of a Table. It is stored, so its fields and the numbers of the outcomes must keep their
// meaning. Each list starts with the row that has been unused for longest.
type Saved struct {
	Since     time.Time  `json:"since"`
	Taken     time.Time  `json:"taken,omitzero"` // set by Take, so that equal traffic is not skipped as already saved
	Tokens    []savedRow `json:"tokens,omitempty"`
	Sites     []savedRow `json:"sites,omitempty"`
	Exits     []savedRow `json:"exits,omitempty"`
	SiteExits []savedRow `json:"siteExits,omitempty"`

	Losses []savedLosses `json:"losses,omitempty"`
}

type savedRow struct {
	Work float64    `json:"work,omitempty"`
	Runs []savedRun `json:"runs,omitempty"`

	Token string `json:"token"` // its name
	Site  string `json:"site,omitempty"`
	Exit  string `json:"exit,omitempty"`
	Proxy string `json:"proxy,omitempty"`

	Counts        [outcomes]int64  `json:"counts"`
	Sent          int64            `json:"sent,omitempty"`
	Received      int64            `json:"received,omitempty"`
	ProviderBytes map[string]int64 `json:"providerBytes,omitempty"`
	Points        []savedPoint     `json:"points,omitempty"`
	Latencies     []float32        `json:"latencies,omitempty"` // oldest first
	Statuses      map[int]int64    `json:"statuses,omitempty"`
	History       []savedBucket    `json:"history,omitempty"`
	Refusals      []savedRefusals  `json:"refusals,omitempty"`
	HiddenAt      uint32           `json:"hiddenAt,omitempty"`    // in Unix seconds
	UncountedAt   uint32           `json:"uncountedAt,omitempty"` // likewise

	Causes       []Outcome `json:"causes,omitempty"` // oldest first
	FailingSince time.Time `json:"failingSince,omitzero"`
	LastFailure  time.Time `json:"lastFailure,omitzero"`
}

type savedRun struct {
	Own   float32 `json:"own"`
	Whole float32 `json:"whole"`
}

type savedRefusals struct {
	Rule  v1.Rule   `json:"rule"`
	Count int64     `json:"count"`
	Last  time.Time `json:"last"`
}

type savedPoint struct {
	At       int64  `json:"at"` // the middle of its Step, in Unix seconds
	Requests uint32 `json:"requests"`
	Failed   uint32 `json:"failed,omitempty"`
	NotSent  uint32 `json:"notSent,omitempty"`
	Bytes    int64  `json:"bytes,omitempty"`
}

// Revision returns a number that changes whenever t has something new to save.
func (t *Table) Revision() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.revision
}

// Save returns a copy of t.
func (t *Table) Save() Saved {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.save()
}

// Take is Save, but also empties t. A Table that restores each result counts everything once.
func (t *Table) Take() Saved {
	t.mu.Lock()
	defer t.mu.Unlock()
	saved := t.save()
	if t.tokens.Len() > 0 || t.losses.Len() > 0 {
		saved.Taken = time.Now()
	}
	t.revision++
	t.tokens.Purge()
	t.sites.Purge()
	t.exits.Purge()
	t.siteExits.Purge()
	t.losses.Purge()
	return saved
}

func (t *Table) save() Saved {
	saveRows := func(rows *lru.Cache[key, *row]) (saved []savedRow) {
		saved = slices.Grow(saved, rows.Len())
		for _, r := range rows.Values() {
			saved = append(saved, r.save(t.origin))
		}
		return saved
	}
	return Saved{
		Since: t.since, Tokens: saveRows(t.tokens), Sites: saveRows(t.sites), Exits: saveRows(t.exits),
		SiteExits: saveRows(t.siteExits), Losses: t.saveLosses(),
	}
}

// IsValid reports whether s names only known outcomes.
func (s Saved) IsValid() bool {
	for _, r := range slices.Concat(s.Tokens, s.Sites, s.Exits, s.SiteExits) {
		if slices.ContainsFunc(r.Causes, func(cause Outcome) bool { return cause >= outcomes }) {
			return false
		}
	}
	return true
}

// Restore adds valid traffic to that of t.
func (t *Table) Restore(s Saved) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.revision++
	if !s.Since.IsZero() && s.Since.Before(t.since) {
		t.since = s.Since.Local()
	}
	restoreRows := func(rows *lru.Cache[key, *row], saved []savedRow) {
		for _, r := range saved {
			rowOf(rows, key{r.Token, r.Site, r.Exit, r.Proxy}).restore(r, t.origin)
			if r.Proxy != "" {
				t.proxies.Add(r.Exit, r.Proxy)
			}
		}
	}
	restoreRows(t.tokens, s.Tokens)
	restoreRows(t.sites, s.Sites)
	restoreRows(t.exits, s.Exits)
	restoreRows(t.siteExits, s.SiteExits)
	t.restoreLosses(s.Losses)
}

func (r *row) save(origin time.Time) savedRow {
	saved := savedRow{
		Token: r.token, Site: r.site, Exit: r.exit, Proxy: r.proxy,
		Counts: r.counts, Sent: r.sent, Received: r.received, ProviderBytes: map[string]int64{},
		Latencies: unroll(r.latencies[:], int(r.responses)), Causes: unroll(r.causes[:], int(r.runLength)),
		Statuses: map[int]int64{}, History: r.history.save(), HiddenAt: r.hiddenAt, UncountedAt: r.uncountedAt,
	}
	r.statuses.addTo(saved.Statuses)
	for _, c := range r.refusals {
		saved.Refusals = append(saved.Refusals, savedRefusals{Rule: c.rule, Count: c.n, Last: origin.Add(c.last)})
	}
	for _, p := range r.providers {
		saved.ProviderBytes[p.provider] = p.bytes
	}

	for step := max(r.lastStep-Steps+1, 0); step <= r.lastStep; step++ {
		if p := r.points[step%Steps]; p.Requests > 0 || r.bytesIn(step) > 0 {
			middle := origin.Add(time.Duration(step)*Step + Step/2)
			point := savedPoint{At: middle.Unix(), Requests: p.Requests, Failed: p.Failed, Bytes: r.bytesIn(step)}
			if step >= r.lastStep-rateSteps {
				point.NotSent = *r.notSentIn(step)
			}
			saved.Points = append(saved.Points, point)
		}
	}

	now := time.Since(origin)
	saved.Work = r.work.amountAt(now)
	for _, p := range r.recentRuns(now) {
		saved.Runs = append(saved.Runs, savedRun{Own: float32(p.own.amountAt(now)), Whole: float32(p.whole.amountAt(now))})
	}

	if r.runLength > 0 {
		saved.LastFailure = origin.Add(r.lastFailure)
	}
	if r.failing {
		saved.FailingSince = origin.Add(r.failingSince)
	}
	return saved
}

// unroll returns a copy of a ring to which n values have been added, oldest first.
func unroll[T float32 | Outcome](ring []T, n int) []T {
	if n <= len(ring) {
		return slices.Clone(ring[:n])
	}
	oldest := n % len(ring)
	return slices.Concat(ring[oldest:], ring[:oldest])
}

func (r *row) restore(saved savedRow, origin time.Time) {
	now := time.Since(origin)
	r.advance(now)
	r.history.restore(saved.History, time.Now())
	for _, status := range slices.Backward(slices.Sorted(maps.Keys(saved.Statuses))) { // OtherStatus comes last
		r.statuses.add(status, saved.Statuses[status])
	}
	for outcome, n := range saved.Counts {
		r.counts[outcome] += n
	}
	for _, c := range saved.Refusals {
		r.addRefusals(refusalCount{rule: c.Rule, n: c.Count, last: min(c.Last.Sub(origin), now)})
	}
	r.work.add(saved.Work, now)
	for _, run := range saved.Runs {
		whole := new(Work)
		whole.add(float64(max(run.Whole, run.Own)), now)
		r.partOf(whole, now).own.add(float64(run.Own), now)
	}
	r.hiddenAt = max(r.hiddenAt, saved.HiddenAt)
	r.uncountedAt = max(r.uncountedAt, saved.UncountedAt)
	r.sent += saved.Sent
	r.received += saved.Received
	for provider, n := range saved.ProviderBytes {
		r.addProviderBytes(provider, n)
	}
	for _, seconds := range saved.Latencies {
		r.addLatency(seconds)
	}
	for _, p := range saved.Points {
		step := min(int(time.Unix(p.At, 0).Sub(origin)/Step), r.lastStep)
		if step > r.lastStep-Steps {
			r.points[step%Steps].Requests += p.Requests
			r.points[step%Steps].Failed += p.Failed
			r.addRecentBytes(step, p.Bytes)
			if saved.Work == 0 { // it is of release 0.5.0 or earlier
				r.work.add(float64(p.Requests), now)
			}
		}
		if step >= r.lastStep-rateSteps {
			*r.notSentIn(step) += p.NotSent
		}
	}

	if time.Since(saved.LastFailure) >= Steps*Step {
		return
	}
	for _, cause := range saved.Causes {
		r.addCause(cause)
	}
	r.lastFailure = max(r.lastFailure, min(saved.LastFailure.Sub(origin), now))
	if saved.FailingSince.IsZero() {
		return
	}
	since := saved.FailingSince.Sub(origin)
	if !r.failing || since < r.failingSince {
		r.failingSince = since
	}
	r.failing = true
}
