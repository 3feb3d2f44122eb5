package pacing

import (
	"maps"
	"math"
	"strconv"
	"time"
)

// This file keeps one pause and one slowdown for all gateways.
//
// The gateway that meets a rate-limit response decides what follows, as one on its own would, and the others adopt the
// result. If each drew its own conclusions, they would drift apart, and one that carries none of the site's pages would
// see nothing but rate-limit responses.
//
// The decision depends on how many requests the site has served since the last one, through any gateway. So each
// gateway also tells what it has counted (Tally), and the others add that to their copies.

// replica is what a pause needs to be shared. It is the zero value on a gateway without peers.
type replica struct {
	version Version
	// tallies has, by gateway, the part of the pause's counts that has been added in this version.
	tallies map[string]Tally
	// page is the URL whose rate-limit response or success has made this version. Its next try may go through another
	// gateway, which must not take a broken page for a new rate-limit response.
	page     Page
	position Position // in the changeLog
}

// Counts are the requests since a pause.
type Counts struct {
	Started int `json:"started,omitempty"`
	Served  int `json:"served,omitempty"`
	// Unreported is the requests in tunnels, less the rate-limit responses that have been reported. The gateway cannot
	// see their responses, and takes them as served.
	Unreported int `json:"unreported,omitempty"`
}

// plusChange returns c with the difference between two other Counts added.
func (c Counts) plusChange(before, after Counts) Counts {
	return Counts{
		Started:    c.Started + after.Started - before.Started,
		Served:     c.Served + after.Served - before.Served,
		Unreported: c.Unreported + after.Unreported - before.Unreported,
	}
}

// Tally is one gateway's part in Counts.
type Tally struct {
	Counts
	Revision int `json:"revision"` // grows with each change, because a count can also fall
}

// SharedPause is a pause in News. The fields that have no comment are those of pause and search.
type SharedPause struct {
	Site    string  `json:"site"`
	Exit    string  `json:"exit,omitempty"`
	Version Version `json:"version"`

	Left    time.Duration `json:"left"` // until the pause ends; negative afterwards
	Length  time.Duration `json:"length"`
	Backoff time.Duration `json:"backoff,omitempty"`

	Counts  Counts           `json:"counts,omitzero"`
	Tallies map[string]Tally `json:"tallies,omitempty"`

	Spacing   time.Duration `json:"spacing"`
	Usual     time.Duration `json:"usual,omitempty"`
	HalfLife  time.Duration `json:"halfLife"`
	Progress  time.Duration `json:"progress,omitempty"`
	Demanded  time.Duration `json:"demanded,omitempty"`
	Since     age           `json:"since,omitempty"`
	Status    int           `json:"status,omitempty"`
	HasServed bool          `json:"hasServed,omitempty"`

	SeriesBegan        age  `json:"seriesBegan,omitempty"`
	SeriesServedBefore int  `json:"seriesServedBefore,omitempty"`
	SeriesSteps        int  `json:"seriesSteps,omitempty"`
	SeriesRepeats      int  `json:"seriesRepeats,omitempty"`
	SeriesIsError      bool `json:"seriesIsError,omitempty"`

	RecordBegan   age           `json:"recordBegan,omitempty"`
	RecordServed  int           `json:"recordServed,omitempty"`
	RecordSpacing time.Duration `json:"recordSpacing,omitempty"`

	RecentServed float64 `json:"recentServed,omitempty"`
	RecentSeries float64 `json:"recentSeries,omitempty"`

	Page             Page `json:"page,omitempty"`
	PageRateLimits   int  `json:"pageRateLimits,omitempty"` // 0 if it has been served
	PageFirstRefused age  `json:"pageFirstRefused,omitempty"`
}

// sharePause needs the lock, as do the other unexported methods of Pacer in this file.
func (p *Pacer) sharePause(key pauseKey, now time.Time) SharedPause {
	v := p.pauses.get(key)
	s := v.slowdown
	page, _ := p.refusedPages.Get(pageKey{v.page, key.exit})
	return SharedPause{
		Site: key.site, Exit: key.exit, Version: v.version,
		Left: v.until.Sub(now), Length: v.length, Backoff: v.backoff,
		Counts: v.counts, Tallies: maps.Clone(v.tallies),
		Spacing: s.spacing, Usual: s.usual, HalfLife: s.halfLife, Progress: s.progress, Demanded: s.demanded,
		Since: ageOf(s.since, now), Status: s.status, HasServed: s.hasServed,
		SeriesBegan: ageOf(s.series.began, now), SeriesServedBefore: s.series.servedBefore,
		SeriesSteps: s.series.steps, SeriesRepeats: s.series.repeats, SeriesIsError: s.series.isError,
		RecordBegan: ageOf(s.record.began, now), RecordServed: s.record.served, RecordSpacing: s.record.spacing,
		RecentServed: s.errors.served, RecentSeries: s.errors.series,
		Page: v.page, PageRateLimits: page.rateLimits, PageFirstRefused: ageOf(page.firstAt, now),
	}
}

// pause keeps to this gateway's own bounds, since those of another release may be wider.
func (s SharedPause) pause(now time.Time) pause {
	return pause{
		until:   now.Add(min(s.Left, MaxPause)),
		length:  within(s.Length, MaxPause),
		backoff: within(s.Backoff, maxBackoff),
		counts:  s.Counts,
		replica: replica{version: s.Version, tallies: maps.Clone(s.Tallies), page: s.Page},
		slowdown: search{
			slowdown: slowdown{
				spacing:  within(s.Spacing, maxSpacing),
				usual:    max(s.Usual, 0),
				halfLife: within(s.HalfLife, slowHalfLife(2*maxSpacing)),
				progress: max(s.Progress, 0),
				since:    timeOf(s.Since, now),
				status:   s.Status,
			},
			hasServed: s.HasServed,
			series: series{
				began:        timeOf(s.SeriesBegan, now),
				servedBefore: s.SeriesServedBefore,
				steps:        within(s.SeriesSteps, maxSteps),
				repeats:      s.SeriesRepeats,
				isError:      s.SeriesIsError,
			},
			record:   record{began: timeOf(s.RecordBegan, now), served: s.RecordServed, spacing: s.RecordSpacing},
			errors:   errorShare{served: max(s.RecentServed, 0), series: max(s.RecentSeries, 0)},
			demanded: within(s.Demanded, maxSpacing),
		},
	}
}

func within[T ~int | ~int64](value, most T) T { return min(max(value, 0), most) }

// HearPause applies another gateway's pause. It returns the length of the pause if that begins or extends one.
func (p *Pacer) HearPause(s SharedPause) (length time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	key := pauseKey{s.Site, s.Exit}
	heard := s.pause(now)
	if p.unpaused.get(s.Site).covers(heard.refusedAt()) || p.pauses.waitForRoom(key, p.maxRemembered, now) > 0 {
		return 0
	}

	known := p.pauses.get(key)
	order := heard.version.compare(known.version)
	if order <= 0 && now.Before(known.expiresAt()) {
		if order == 0 && !known.lifted {
			known.addTallies(key, heard.tallies, now)
			p.pauses.set(key, known)
		}
		return 0
	}

	heard.schedule = known.schedule
	heard.isCapped = known.isCapped && known.until.After(now) // peers do not tell each other
	if known.until.After(now) && known.until.After(heard.until) {
		// Two gateways have been refused at once, and the other does not know of the longer pause.
		heard.until = known.until
		heard.length = known.length
		heard.version = heard.version.amended(p.id)
		heard.tallies = nil
	}
	heard.position = p.noteChange(change{pause: key}) // for the gateways that the sender does not reach
	p.setPause(key, heard)
	p.hearOfPage(s, now)
	if heard.until.After(now) && heard.until.After(known.until) {
		return heard.length
	}
	return 0
}

func (p *Pacer) hearOfPage(s SharedPause, now time.Time) {
	key := pageKey{s.Page, s.Exit}
	if s.PageRateLimits <= 0 {
		p.refusedPages.Remove(key)
		return
	}
	p.refusedPages.Add(key, refusedPage{firstAt: timeOf(s.PageFirstRefused, now), rateLimits: s.PageRateLimits})
}

// addTallies adds what other gateways have counted since their tallies were last heard.
func (p *pause) addTallies(key pauseKey, heard map[string]Tally, now time.Time) {
	before := p.counts
	for gateway, tally := range heard {
		known := p.tallies[gateway]
		if tally.Revision > known.Revision {
			p.counts = p.counts.plusChange(known.Counts, tally.Counts)
			p.setTally(gateway, tally)
		}
	}
	p.slowdown.progress += time.Duration(p.counts.Served-before.Served) * p.slowdown.spacing
	if key.exit != "" {
		p.bookForPeers(p.counts.Started-before.Started, now)
	}
}

// bookForPeers enters other gateways' starts in the schedule of an exit.
//
// An exit is chosen only after the turn, so no window can be reserved for it. Two gateways may therefore use it in the
// same moment, and later requests then make up for that. They do so for one second's worth of starts at most, because
// a peer that was out of reach tells of all its starts at once.
func (p *pause) bookForPeers(starts int, now time.Time) {
	spacing := p.spacing(now)
	if spacing == 0 {
		return
	}
	for range min(starts, 1+int(time.Second/spacing)) {
		p.schedule.book(PlainRequest, now, spacing)
	}
}

// maxStagger is far longer than news takes, so two gateways rarely choose the same moment.
const maxStagger = 250 * time.Millisecond

// waitAtExit is pause.wait for the pause of an exit.
//
// With peers, each gateway waits a little longer, by an amount that changes with every start. Otherwise they would all
// take the exit at once or, since news takes time, the one that had it last would always take it again.
func (p *Pacer) waitAtExit(last pause, kind Kind, now time.Time) time.Duration {
	if p.peers == nil || last.lifted || kind == FirstInTunnel {
		return last.wait(kind, now)
	}
	chance := float64(hashOf(strconv.Itoa(last.counts.Started), p.id)) / math.MaxUint64
	stagger := time.Duration(chance * float64(min(last.slowdown.spacing/4, maxStagger)))
	return last.wait(kind, now.Add(-stagger))
}

func (r *replica) setTally(gateway string, tally Tally) {
	if r.tallies == nil {
		r.tallies = map[string]Tally{}
	}
	r.tallies[gateway] = tally
}

// storeCounts stores a pause in which this gateway has counted a request, and tells the others.
func (p *Pacer) storeCounts(key pauseKey, next pause) {
	before := p.pauses.get(key).counts
	isNews := p.peers != nil && next.counts != before && !next.lifted && time.Now().Before(next.expiresAt())
	if isNews {
		own := next.tallies[p.id]
		next.setTally(p.id, Tally{Counts: own.plusChange(before, next.counts), Revision: own.Revision + 1})
		next.position = p.noteChange(change{pause: key})
	}
	p.pauses.set(key, next)
}

// revise returns the replica for a pause that this gateway has decided on, and tells the others.
func (p *Pacer) revise(key pauseKey, version Version, page Page) replica {
	if p.peers == nil {
		return replica{}
	}
	return replica{version: version, page: page, position: p.noteChange(change{pause: key})}
}

// replicaAfter returns the replica for the pause that a rate-limit response has begun or extended.
//
// A relayed rate-limit response reaches every gateway. Each acts on it, in case it comes from one that tells no News,
// or from a process without a gateway. They all give the result the same Version, so they go on adding up their
// tallies, and that Version gives way to the one of a gateway that has met the rate-limit response itself.
func (p *Pacer) replicaAfter(key pauseKey, old pause, r RateLimit) replica {
	switch {
	case r.Source != Relayed:
		return p.revise(key, old.version.next(p.id, time.Now()), r.Page)
	case r.At.After(old.until):
		return p.revise(key, old.version.amended(""), 0)
	default:
		return old.replica
	}
}
