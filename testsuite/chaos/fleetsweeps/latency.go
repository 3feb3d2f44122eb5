package fleetsweeps

import (
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// driftLatencies returns the time from each instance loss to its detection.
func (o observations) driftLatencies(res *result) (all []time.Duration) {
	for _, ev := range o.Log {
		p, known := o.proxyByUID(ev.UID)
		if ev.Kind != lost || !known {
			continue
		}
		detections := p.times(v1.ReasonInstanceLost)
		for _, c := range o.events(ev.UID, created) {
			detections = append(detections, c.At)
		}
		all = append(all, o.timeToFirst(ev.At, detections, func() {
			res.Violations.Addf(&res.Undetected, "undetected: loss of %s of %s", ev.IP, p.Name)
		}))
	}
	return all
}

// healthLatencies returns the time from each refusal to the Refused condition.
func (o observations) healthLatencies(res *result) (all []time.Duration) {
	for _, r := range o.Refusals {
		p, _ := o.proxyByUID(r.UID)
		all = append(all, o.timeToFirst(r.From, p.times(v1.ReasonRefused), func() {
			res.Violations.Addf(&res.Undetected, "undetected: %s refuses at %s", p.Name, r.IP)
		}))
	}
	return all
}

// timeToFirst returns the time from at to the next detection. If there is none, it calls
// onMissing and returns the time to the end of the run.
func (o observations) timeToFirst(at time.Time, detections []time.Time, onMissing func()) time.Duration {
	slices.SortFunc(detections, time.Time.Compare)
	i := slices.IndexFunc(detections, func(s time.Time) bool { return !s.Before(at) })
	if i < 0 {
		onMissing()
		return o.End.Sub(at)
	}
	return detections[i].Sub(at)
}

func (o observations) events(uid, kind string) (out []event) {
	for _, ev := range o.Log {
		if ev.UID == uid && ev.Kind == kind {
			out = append(out, ev)
		}
	}
	return out
}

func (o observations) proxyByUID(uid string) (proxyRecord, bool) {
	i := slices.IndexFunc(o.Proxies, func(p proxyRecord) bool { return p.UID == uid })
	if i < 0 {
		return proxyRecord{}, false
	}
	return o.Proxies[i], true
}

// times returns the times of the timeline events with the given reason.
func (p proxyRecord) times(reason string) (out []time.Time) {
	for _, ev := range p.Timeline {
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
