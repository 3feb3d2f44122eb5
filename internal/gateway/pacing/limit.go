package pacing

import "time"

// limit is a turn's rate or its delay. The zero value limits nothing.
type limit struct {
	scope   string // the key of its schedule
	spacing time.Duration
	booking uint32 // 0 if there is none
	shared  bool   // with other gateways
}

func (l *limit) wait(schedules *table[string, schedule], kind Kind, now time.Time) time.Duration {
	if l.spacing == 0 {
		return 0
	}
	return schedules.get(l.scope).wait(kind, now)
}

func (l *limit) book(schedules *table[string, schedule], kind Kind, now time.Time, spacing time.Duration) {
	if spacing == 0 {
		return
	}
	s := schedules.get(l.scope)
	l.booking = s.book(kind, now, spacing)
	schedules.set(l.scope, s)
}

func (l *limit) cancel(schedules *table[string, schedule], kind Kind) {
	if l.booking == 0 {
		return
	}
	s := schedules.get(l.scope)
	s.cancel(kind, l.booking)
	schedules.set(l.scope, s)
}
