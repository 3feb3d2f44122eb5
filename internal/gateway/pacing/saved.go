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
				Spacing: v.slowdown.spacing, HalfLife: v.slowdown.halfLife, Since: v.since, Status: v.status,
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
	if s.Spacing > 0 && s.HalfLife > 0 {
		restored.slowdown = slowdown{spacing: min(s.Spacing, maxSpacing), halfLife: min(s.HalfLife, maxHalfLife)}
		restored.since = cmp.Or(s.Since, restored.refusedAt())
		restored.status = s.Status
	}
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

// ForgetPause ends a pause and its slowdown.
func (p *Pacer) ForgetPause(site, exit string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.pauses.values, pauseKey{site, exit})
}
