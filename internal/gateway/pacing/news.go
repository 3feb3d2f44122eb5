package pacing

import (
	"cmp"
	"slices"
	"time"
)

// This file lets the Pacers of several gateways tell each other what they have learned of sites: pauses with their
// slowdowns (sharedpause.go), and response times (sharedresponsetime.go).
//
// They tell the present state, not the events that led to it. News can therefore be lost, repeated or reordered, and a
// gateway that has just started needs only one message.

// News travels between gateways, so its fields must keep their meaning. Its times are relative to the moment of
// sending, so clocks need not agree.
type News struct {
	Pauses        []SharedPause         `json:"pauses,omitempty"`
	ResponseTimes []SharedResponseTimes `json:"responseTimes,omitempty"`
}

// Len returns the number of items.
func (n News) Len() int { return len(n.Pauses) + len(n.ResponseTimes) }

// Position is a place among the changes of one Pacer. The zero value is before the first.
type Position uint64

// change names a pause or, if that has no site, response times. It is out of date once its value has a later position.
type change struct {
	position      Position
	pause         pauseKey
	responseTimes responseKey
}

// changeLog spares Tell a search of whole tables.
type changeLog struct {
	changes   []change // by position
	last      Position
	compactAt int           // the length at which changes that are out of date are removed
	signal    chan struct{} // holds a value after a change
}

// Changed returns a channel, for one reader, that receives a value after Tell has something new.
func (p *Pacer) Changed() <-chan struct{} { return p.log.signal }

// noteChange returns the position that the caller must store in the changed value. It needs the lock.
func (p *Pacer) noteChange(c change) Position {
	log := &p.log
	if len(log.changes) >= log.compactAt {
		now := time.Now()
		log.changes = slices.DeleteFunc(log.changes, func(c change) bool { return !p.isWorthTelling(c, now) })
		log.compactAt = max(2*len(log.changes), minSweep)
	}
	log.last++
	c.position = log.last
	log.changes = append(log.changes, c)
	select {
	case log.signal <- struct{}{}:
	default:
	}
	return c.position
}

func (p *Pacer) isWorthTelling(c change, now time.Time) bool {
	if c.pause.site == "" {
		r := p.responseTimes.get(c.responseTimes)
		return r.position == c.position && now.Before(r.expiresAt())
	}
	last := p.pauses.get(c.pause)
	return last.position == c.position && now.Before(last.expiresAt())
}

// Tell returns up to limit of the items that have changed after a position, and the position after them.
func (p *Pacer) Tell(after Position, limit int) (news News, through Position) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	first, _ := slices.BinarySearchFunc(p.log.changes, after+1, func(c change, wanted Position) int {
		return cmp.Compare(c.position, wanted)
	})
	for _, c := range p.log.changes[first:] {
		switch {
		case !p.isWorthTelling(c, now):
		case c.pause.site == "":
			news.ResponseTimes = append(news.ResponseTimes, p.shareResponseTimes(c.responseTimes, now))
		default:
			news.Pauses = append(news.Pauses, p.sharePause(c.pause, now))
		}
		if news.Len() == limit {
			return news, c.position
		}
	}
	return news, p.log.last
}

// Hear applies the news that another gateway has just sent. takePause is called for each pause, and passes those that
// this gateway's rules allow to HearPause.
func (p *Pacer) Hear(news News, takePause func(SharedPause)) {
	for _, s := range news.Pauses {
		takePause(s)
	}
	for _, s := range news.ResponseTimes {
		p.hearResponseTimes(s)
	}
}

// Version orders the states that different gateways give one value. Every gateway agrees on the order, and a state
// comes after the one that it was made from, whatever the clocks say.
type Version struct {
	Time    int64  `json:"time"` // roughly in Unix nanoseconds
	Gateway string `json:"gateway,omitempty"`
}

func (v Version) compare(other Version) int {
	return cmp.Or(cmp.Compare(v.Time, other.Time), cmp.Compare(v.Gateway, other.Gateway))
}

// next returns a later Version for something that a gateway has seen itself.
func (v Version) next(gateway string, now time.Time) Version {
	return Version{Time: max(v.Time+1, now.UnixNano()), Gateway: gateway}
}

// amended returns a later Version that gives way to whatever another gateway has seen since v.
func (v Version) amended(gateway string) Version { return Version{Time: v.Time + 1, Gateway: gateway} }

// age is a time in News: how long before the moment of sending it was.
type age = *time.Duration

// ageOf returns nil for the zero time.
func ageOf(t, now time.Time) age {
	if t.IsZero() {
		return nil
	}
	return new(now.Sub(t))
}

func timeOf(a age, now time.Time) time.Time {
	if a == nil {
		return time.Time{}
	}
	return now.Add(-max(*a, 0))
}
