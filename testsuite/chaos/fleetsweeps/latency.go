package main

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// driftLatencies returns the time from each instance loss to its detection.
func (e observations) driftLatencies(v *result) (all []time.Duration) {
	for _, h := range e.Log {
		l, known := e.proxyByUID(h.UID)
		if h.Kind != lost || !known {
			continue
		}
		detections := l.times(v1.ReasonInstanceLost)
		for _, c := range e.events(h.UID, created) {
			detections = append(detections, c.At)
		}
		all = append(all, e.timeToFirst(h.At, detections, func() {
			v.note(&v.Undetected, "undetected: loss of %s of %s", h.IP, l.Name)
		}))
	}
	return all
}

// healthLatencies returns the time from each refusal to the Refused condition.
func (e observations) healthLatencies(v *result) (all []time.Duration) {
	for _, r := range e.Refusals {
		l, _ := e.proxyByUID(r.UID)
		all = append(all, e.timeToFirst(r.From, l.times(v1.ReasonRefused), func() {
			v.note(&v.Undetected, "undetected: %s refuses at %s", l.Name, r.IP)
		}))
	}
	return all
}

// timeToFirst returns the time from at to the next detection. If there is none, it calls
// onMissing and returns the time to the end of the run.
func (e observations) timeToFirst(at time.Time, detections []time.Time, onMissing func()) time.Duration {
	slices.SortFunc(detections, time.Time.Compare)
	i := slices.IndexFunc(detections, func(s time.Time) bool { return !s.Before(at) })
	if i < 0 {
		onMissing()
		return e.End.Sub(at)
	}
	return detections[i].Sub(at)
}

func (e observations) events(uid, kind string) (out []event) {
	for _, h := range e.Log {
		if h.UID == uid && h.Kind == kind {
			out = append(out, h)
		}
	}
	return out
}

func (e observations) proxyByUID(uid string) (proxyRecord, bool) {
	i := slices.IndexFunc(e.Proxies, func(l proxyRecord) bool { return l.UID == uid })
	if i < 0 {
		return proxyRecord{}, false
	}
	return e.Proxies[i], true
}

// times returns the times of the timeline events with the given reason.
func (l proxyRecord) times(reason string) (out []time.Time) {
	for _, ev := range l.Timeline {
		if ev.Reason == reason {
			out = append(out, ev.At)
		}
	}
	return out
}

// p95 returns the nearest-rank 95th percentile, or 0 for no values.
func p95(all []time.Duration) time.Duration {
	if len(all) == 0 {
		return 0
	}
	slices.Sort(all)
	return all[(95*len(all)+99)/100-1]
}
