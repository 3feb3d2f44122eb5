package pacing

import (
	"cmp"
	"slices"
	"time"
)

// SavedPause is a pause and the rate that follows it. It is stored, so its fields must keep their meaning.
type SavedPause struct {
	Site     string        `json:"site"`
	Exit     string        `json:"exit,omitempty"`
	Until    time.Time     `json:"until"`
	Length   time.Duration `json:"length"`
	Backoff  time.Duration `json:"backoff,omitempty"`
	Spacing  time.Duration `json:"spacing,omitempty"`
	HalfLife time.Duration `json:"halfLife,omitempty"`

	// Releases up to 0.6.0 have not stored these.
	Progress time.Duration `json:"progress,omitempty"`
	Usual    time.Duration `json:"usual,omitempty"`
	Demanded time.Duration `json:"demanded,omitempty"`
	Since    time.Time     `json:"since,omitzero"`
	Status   int           `json:"status,omitempty"`

	// Releases up to 0.7.0 have not stored these.
	Served       int     `json:"served,omitempty"`
	Unreported   int     `json:"unreported,omitempty"`
	RecentServed float64 `json:"recentServed,omitempty"`
	RecentSeries float64 `json:"recentSeries,omitempty"`

	// Releases up to 0.9.0 have not stored this.
	IsCapped bool `json:"isCapped,omitempty"`
}

// SavePauses returns the pauses that can still affect a request, sorted.
func (p *Pacer) SavePauses() (saved []SavedPause) {
	now := time.Now()
	p.mu.Lock()
	for key, v := range p.pauses.values {
		if !v.lifted && v.expiresAt().After(now) {
			saved = append(saved, SavedPause{
				Site: key.site, Exit: key.exit, Until: v.until, Length: v.length, Backoff: v.backoff,
				Spacing: v.slowdown.spacing, HalfLife: v.slowdown.halfLife, Progress: v.slowdown.progress,
				Usual: v.slowdown.usual, Demanded: v.slowdown.demanded, Since: v.slowdown.since, Status: v.slowdown.status,
				Served: v.counts.Served, Unreported: max(v.counts.Unreported, 0),
				RecentServed: v.slowdown.errors.served, RecentSeries: v.slowdown.errors.series,
				IsCapped: v.isCapped,
			})
		}
	}
	p.mu.Unlock()
	slices.SortFunc(saved, func(a, b SavedPause) int {
		return cmp.Or(cmp.Compare(a.Site, b.Site), cmp.Compare(a.Exit, b.Exit))
	})
	return saved
}

// RestorePause applies s, unless it has been lifted or a pause that ends later is known.
func (p *Pacer) RestorePause(s SavedPause) {
	// The bound covers a clock that has been set back. Adding to the present also gives a monotonic time.
	until := time.Now().Add(min(time.Until(s.Until), MaxPause))
	restored := pause{until: until, length: s.Length, backoff: s.Backoff, isCapped: s.IsCapped}
	restored.counts = Counts{Served: s.Served, Unreported: s.Unreported}
	restored.slowdown = s.search(restored.refusedAt())
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpaused.get(s.Site).covers(s.Until.Add(-s.Length)) {
		return
	}
	key := pauseKey{s.Site, s.Exit}
	known := p.pauses.get(key)
	switch {
	case s.Until.After(known.until):
		restored.replica = p.revise(key, known.version.amended(p.id), 0)
		p.setPause(key, restored)
	case s.IsCapped && until.After(time.Now()): // Temporal or a peer has told of the same pause first, but not of this
		known.isCapped = true
		p.pauses.set(key, known)
	}
}

func (s SavedPause) search(refusedAt time.Time) search {
	restored := search{
		series: series{began: refusedAt},
		errors: errorShare{served: max(s.RecentServed, 0), series: max(s.RecentSeries, 0)},
	}
	if s.Spacing <= 0 || s.HalfLife <= 0 {
		return restored
	}
	spacing := min(s.Spacing, maxSpacing)
	maxHalfLife := slowHalfLife(2 * maxSpacing)
	if s.Since.IsZero() { // release 0.6.0 took broken pages for a site that counts over a window
		maxHalfLife = slowHalfLife(spacing)
	}
	restored.slowdown = slowdown{
		spacing:  spacing,
		usual:    s.Usual,
		halfLife: min(s.HalfLife, maxHalfLife),
		progress: max(s.Progress, 0),
		since:    cmp.Or(s.Since, refusedAt),
		status:   s.Status,
	}
	restored.demanded = s.Demanded
	return restored
}

// SavedResponseTime is the usual response time of a slow site, under one of its rates. It is stored, so its fields must
// keep their meaning.
type SavedResponseTime struct {
	Site string `json:"site"`
	// Scope, Level and Assets are those of the rate's Limit.
	Scope  string `json:"scope"`
	Level  int    `json:"level,omitempty"`
	Assets bool   `json:"assets,omitempty"`

	Usual   time.Duration `json:"usual"`
	NotedAt time.Time     `json:"notedAt"`
	Since   time.Time     `json:"since"`
}

// SaveResponseTimes returns those that lower a rate, sorted.
func (p *Pacer) SaveResponseTimes() (saved []SavedResponseTime) {
	now := time.Now()
	p.mu.Lock()
	for key, r := range p.responseTimes.values {
		if r.isSlow() && r.expiresAt().After(now) {
			saved = append(saved, SavedResponseTime{
				Site: key.site, Scope: key.rate.scope, Level: key.rate.level, Assets: key.rate.assets,
				Usual: r.usual, NotedAt: r.notedAt, Since: r.since,
			})
		}
	}
	p.mu.Unlock()
	slices.SortFunc(saved, func(a, b SavedResponseTime) int {
		return cmp.Or(cmp.Compare(a.Site, b.Site), a.NotedAt.Compare(b.NotedAt))
	})
	return saved
}

// RestoreResponseTime applies s, unless the site is known to be slow already.
func (p *Pacer) RestoreResponseTime(s SavedResponseTime) {
	now := time.Now()
	key := responseKey{site: s.Site, rate: limitKey{scope: s.Scope, level: s.Level, assets: s.Assets}}
	restored := responseTimes{since: s.Since, usual: s.Usual}
	restored.notedAt = now.Add(min(s.NotedAt.Sub(now), 0)) // the clock may have been set back
	for i := range restored.latest {
		// The versions are the same at every gateway, and older than that of any response.
		restored.latest[i] = responseTime{took: s.Usual, version: Version{Time: int64(i + 1)}}
	}

	p.mu.Lock()
	defer p.mu.Unlock()
	if known := p.responseTimes.get(key); !known.isSlow() || !known.expiresAt().After(now) {
		p.storeResponseTimes(key, restored)
	}
}

// ForgetPause ends a pause and its slowdown.
func (p *Pacer) ForgetPause(site, exit string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pauses.values, pauseKey{site, exit})
}
