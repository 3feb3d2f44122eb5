package pacing

import (
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
)

// Bounds of a Claim and a Calendar.
const (
	maxNameBytes       = 255
	maxWindowLength    = 5 * time.Second
	maxClaimDuration   = 256 * maxSharedSpacing // allows for Peers.Stretch
	maxEntriesForScope = 256
	// A Calendar has room for the sites of so many Pacers, since the owner of a site books for all gateways.
	pacersPerCalendar = 2
)

// Claim asks for a window. It travels between gateways, so its fields must keep their meaning. Its times are
// relative, so clocks need not agree.
type Claim struct {
	// Site is the scope of the rate, and is set without one too. It chooses the gateway whose Calendar is used, which
	// thus has the rate and the delays of a site, and can find a time that suits both.
	Site        string        `json:"site"`
	RateSpacing time.Duration `json:"rateSpacing,omitempty"`
	// Assets is set if RateSpacing is that of the site's assets. A Calendar that does not know the field books them
	// between the pages, which is only slower.
	Assets bool `json:"assets,omitempty"`
	// Host and Delay are a host's delay, or the rate of a subdomain; see Pacer.claim.
	Host  string        `json:"host,omitempty"`
	Delay time.Duration `json:"delay,omitempty"`
	Kind  Kind          `json:"kind,omitempty"`
	// Slowed is set while the site has a lower rate than its limits allow.
	Slowed Slowed `json:"slowed,omitzero"`

	After  time.Duration `json:"after,omitempty"` // the earliest opening
	Length time.Duration `json:"length"`
	// Within is the latest opening, after which no turn would be left. If gateways booked later ones, they would
	// push each other's windows ever further ahead, and use none.
	Within time.Duration `json:"within"`
}

// Spacing returns the time that c needs between its window and that of another gateway.
func (c Claim) Spacing() time.Duration { return max(c.RateSpacing, c.Delay, c.Slowed.spacing()) }

// IsValid reports whether a Claim from another gateway is within bounds.
func (c Claim) IsValid() bool {
	spacings := []time.Duration{c.RateSpacing, c.Delay, c.Slowed.AfterRateLimits, c.Slowed.ForResponseTime}
	for _, d := range append(spacings, c.After, c.Within) {
		if d < 0 || d > maxClaimDuration {
			return false
		}
	}
	namesFit := max(len(c.Site), len(c.Host), len(c.Slowed.Site)) <= maxNameBytes
	lengthFits := c.Length > 0 && c.Length <= maxWindowLength
	return namesFit && lengthFits && c.Kind <= LaterInTunnel
}

// Calendar hands out windows, first come first served, with a spacing between those of different gateways. The zero
// value is empty. It is safe for concurrent use.
//
// It keeps each window rather than the next free time. A host with a long delay books its site's rate far ahead, and
// the site's other hosts need the time before that.
type Calendar struct {
	// Pacer, if set, is that of the same gateway. The Calendar follows its SetMaxSites, and counts in its LastFull.
	Pacer *Pacer

	mu     sync.Mutex
	rates  table[limitKey, entries]
	delays table[string, entries]
	slowed table[gapKey, slowedWindows]
	lines  table[string, line] // by slowed site
}

// entry is a window that has been booked.
type entry struct {
	gateway string
	kind    Kind
	opens   time.Time
	freeAt  time.Time // one spacing after it closes
}

// entries are those of one scope, in the order of their opening.
type entries []entry

func (all entries) expiresAt() (last time.Time) {
	for _, e := range all {
		last = timing.Latest(last, e.freeAt)
	}
	return last
}

// Book returns the time until the first window that fits a gateway's claim. It books that window unless it is too late,
// or the gateway must stand in line.
func (cal *Calendar) Book(gateway string, c Claim) (wait time.Duration, booked bool) {
	maxScopes := cal.maxScopes()
	cal.mu.Lock()
	defer cal.mu.Unlock()
	now := time.Now()
	rate := limitKey{scope: c.Site, assets: c.Assets}
	var atSite, atHost entries
	if c.RateSpacing > 0 {
		atSite = cal.rates.get(rate).current(now)
	}
	if c.Delay > 0 {
		atHost = cal.delays.get(c.Host).current(now)
	}

	wanted := entry{gateway: gateway, kind: c.Kind, opens: now.Add(c.After)}
	gaps := cal.gapsOf(c, now)
	if c.MayWaitInLine() {
		if wait, mustWait := cal.standInLine(wanted, c, gaps, now); mustWait {
			return wait, false
		}
	}
	for tried := (time.Time{}); !wanted.opens.Equal(tried); {
		tried = wanted.opens
		wanted.opens = atSite.firstGap(wanted, c.Length+c.RateSpacing)
		wanted.opens = atHost.firstGap(wanted, c.Length+c.Delay)
		for _, g := range gaps {
			wanted.opens = g.taken.firstGap(wanted, c.Length+g.spacing)
		}
	}
	wait = wanted.opens.Sub(now)
	lacksRoomForRate := c.RateSpacing > 0 && cal.rates.waitForRoom(rate, maxScopes, now) > 0
	lacksRoomForDelay := c.Delay > 0 && cal.delays.waitForRoom(c.Host, maxScopes, now) > 0
	lacksRoomForGap := slices.ContainsFunc(gaps, func(g gap) bool {
		return cal.slowed.waitForRoom(g.key, maxScopes, now) > 0
	})
	if lacksRoomForRate || lacksRoomForDelay || lacksRoomForGap {
		cal.noteFull(now)
		return c.Within + fullSweepInterval, false
	}
	if wait > c.Within || max(len(atSite), len(atHost)) >= maxEntriesForScope {
		return wait, false
	}

	if c.RateSpacing > 0 {
		cal.rates.set(rate, atSite.with(wanted, c.Length+c.RateSpacing))
	}
	if c.Delay > 0 {
		cal.delays.set(c.Host, atHost.with(wanted, c.Length+c.Delay))
	}
	for _, g := range gaps {
		cal.slowed.set(g.key, cal.slowed.get(g.key).with(wanted, c.Length, now))
	}
	return wait, true
}

func (cal *Calendar) maxScopes() int {
	if cal.Pacer == nil {
		return pacersPerCalendar * MinRemembered
	}
	cal.Pacer.mu.Lock()
	defer cal.Pacer.mu.Unlock()
	return pacersPerCalendar * cal.Pacer.maxRemembered
}

func (cal *Calendar) noteFull(now time.Time) {
	if cal.Pacer == nil {
		return
	}
	cal.Pacer.mu.Lock()
	defer cal.Pacer.mu.Unlock()
	cal.Pacer.lastFull = now
}

// current returns a copy without the entries that are over.
func (all entries) current(now time.Time) entries {
	return slices.DeleteFunc(slices.Clone(all), func(e entry) bool { return !e.freeAt.After(now) })
}

// firstGap returns the first time from wanted.opens at which no other gateway is in its way for a given length.
func (all entries) firstGap(wanted entry, length time.Duration) time.Time {
	opens := wanted.opens
	for _, e := range all {
		competes := e.gateway != wanted.gateway && e.kind.competesWith(wanted.kind)
		overlaps := opens.Before(e.freeAt) && opens.Add(length).After(e.opens)
		if competes && overlaps {
			opens = e.freeAt
		}
	}
	return opens
}

// with adds an entry that takes a given length. It extends one of the same gateway that it overlaps, so a gateway
// that asks again and again does not fill the list.
func (all entries) with(added entry, length time.Duration) entries {
	added.freeAt = added.opens.Add(length)
	for i, e := range all {
		isAlike := e.gateway == added.gateway && e.kind == added.kind
		opensWithin := !added.opens.Before(e.opens) && !added.opens.After(e.freeAt)
		if isAlike && opensWithin {
			all[i].freeAt = timing.Latest(e.freeAt, added.freeAt)
			return all
		}
	}
	i, _ := slices.BinarySearchFunc(all, added.opens, func(e entry, at time.Time) int { return e.opens.Compare(at) })
	return slices.Insert(all, i, added)
}
