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
	restored := pause{until: until, length: s.Length, backoff: s.Backoff}
	restored.slowdown = s.search(restored.refusedAt())
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.unpaused.get(s.Site).covers(s.Until.Add(-s.Length)) {
		return
	}
	key := pauseKey{s.Site, s.Exit}
	if s.Until.After(p.pauses.get(key).until) {
		p.setPause(key, restored)
	}
}

func (s SavedPause) search(refusedAt time.Time) search {
	restored := search{series: series{began: refusedAt}}
	if s.Spacing <= 0 || s.HalfLife <= 0 {
		return restored
	}
	spacing := min(s.Spacing, maxSpacing)
	maxHalfLife := slowHalfLife(2 * spacing)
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

// ForgetPause ends a pause and its slowdown.
func (p *Pacer) ForgetPause(site, exit string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pauses.values, pauseKey{site, exit})
}
