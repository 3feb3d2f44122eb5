package pacing

import (
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// SharedResponseTimes are a site's latest response times under one of its rates, in News. Each gateway keeps the
// latest of all that it has seen or heard of, so they all judge a site by the same responses.
type SharedResponseTimes struct {
	Site string `json:"site"`
	// Scope, Level and Assets are those of the rate's Limit.
	Scope  string `json:"scope"`
	Level  int    `json:"level,omitempty"`
	Assets bool   `json:"assets,omitempty"`

	Latest     []SharedResponseTime `json:"latest"`
	Noted      age                  `json:"noted"`
	QuickStart age                  `json:"quickStart,omitempty"`
}

// SharedResponseTime is that of one request.
type SharedResponseTime struct {
	Version Version       `json:"version"`
	Took    time.Duration `json:"took"`
	Path    Path          `json:"path,omitempty"`
}

// shareResponseTimes needs the lock.
func (p *Pacer) shareResponseTimes(key responseKey, now time.Time) SharedResponseTimes {
	r := p.responseTimes.get(key)
	s := SharedResponseTimes{Site: key.site, Scope: key.rate.scope, Level: key.rate.level, Assets: key.rate.assets}
	s.Noted = ageOf(r.notedAt, now)
	s.QuickStart = ageOf(r.quickStart, now)
	for _, response := range r.latest {
		if response.version != (Version{}) {
			s.Latest = append(s.Latest, SharedResponseTime{Version: response.version, Took: response.took, Path: response.path})
		}
	}
	return s
}

func (p *Pacer) hearResponseTimes(s SharedResponseTimes) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	key := responseKey{site: s.Site, rate: limitKey{scope: s.Scope, level: s.Level, assets: s.Assets}}
	if p.responseTimes.waitForRoom(key, p.maxRemembered, now) > 0 {
		return
	}
	r := p.responseTimes.get(key)
	if !now.Before(r.expiresAt()) {
		r = responseTimes{}
	}
	merged := latestOf(r.latest, s.Latest)
	if merged == r.latest {
		return
	}

	r.latest = merged
	r.notedAt = timing.Latest(r.notedAt, timeOf(s.Noted, now))
	r.noteQuickStart(timeOf(s.QuickStart, now))
	r.judge(now)
	// The sender tells every other gateway itself. But one that starts later must hear of the site from any of them.
	if r.position == 0 {
		r.position = p.noteChange(change{responseTimes: key})
	}
	p.responseTimes.set(key, r)
	for _, q := range p.queuesOf(key.site) {
		q.dispatch()
	}
}

// latestOf returns the latest of the known and the heard times, oldest first.
func latestOf(known [keptResponseTimes]responseTime, heard []SharedResponseTime) [keptResponseTimes]responseTime {
	all := slices.Clone(known[:])
	for _, s := range heard {
		isKnown := slices.ContainsFunc(known[:], func(r responseTime) bool { return r.version == s.Version })
		if !isKnown {
			all = append(all, responseTime{took: s.Took, path: s.Path, version: s.Version})
		}
	}
	slices.SortFunc(all, func(a, b responseTime) int { return a.version.compare(b.version) })
	return [keptResponseTimes]responseTime(all[len(all)-keptResponseTimes:])
}
