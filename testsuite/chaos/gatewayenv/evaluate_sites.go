package gatewayenv

import (
	"fmt"
	"slices"
	"time"
)

const (
	// learningTime is how long the gateway has to find out which exits fail blockedSite. Until then, a
	// request may meet three of them.
	learningTime = 15 * time.Second
	// maxTrials limits the later attempts on one failing exit. A backoff from 2 s needs about three,
	// and an exit that keeps its turn gets at least 70.
	maxTrials = 10
)

// siteObservations describe the traffic through the stub exits.
type siteObservations struct {
	failing   window
	exits     []exitRecord
	requests  []request
	ejections int
}

type exitRecord struct {
	ip      string
	failure int
	failed  []time.Time // attempts to reach blockedSite
}

func (x exitRecord) String() string {
	if x.failure == hangs {
		return x.ip + " (hangs)"
	}
	return fmt.Sprintf("%s (status %d)", x.ip, x.failure)
}

// avoiding is when the gateway must avoid the failing exits for blockedSite.
func (o siteObservations) avoiding() window {
	return window{o.failing.from.Add(learningTime), o.failing.until}
}

// served reports whether x served a request to site that started within w.
func (o siteObservations) served(x exitRecord, site string, w window) bool {
	return slices.ContainsFunc(o.requests, func(r request) bool {
		return r.err == nil && r.exitIP == x.ip && r.site == site && w.contains(r.start)
	})
}

func (o siteObservations) readmitted(x exitRecord) bool {
	return o.served(x, blockedSite, window{o.failing.until, o.failing.until.Add(readmissionTimeout)})
}

func (o siteObservations) gaps() (gaps []string) {
	for _, x := range o.exits {
		if x.failure != neverFails && len(x.failed) == 0 {
			gaps = append(gaps, fmt.Sprintf("no request for %s was sent to %s", blockedSite, x))
		}
	}
	return gaps
}

// checkSiteFaults requires the gateway to avoid a failing exit for blockedSite, and only for it, and
// to use it again once it has recovered.
func (res *result) checkSiteFaults() {
	o := res.siteFaults
	var others int
	for _, x := range o.exits {
		trials := len(slices.DeleteFunc(slices.Clone(x.failed), func(t time.Time) bool { return !o.avoiding().contains(t) }))
		res.siteWasted += trials
		if trials > maxTrials {
			res.addf(&others, "not avoided: %s failed %s another %d times", x, blockedSite, trials)
		}
		if !o.served(x, otherSite, o.avoiding()) {
			res.addf(&others, "not used for %s: %s", otherSite, x)
		}
		if !o.readmitted(x) {
			res.addf(&others, "not readmitted for %s: %s", blockedSite, x)
		}
	}
	if o.ejections > 0 {
		res.addf(&others, "%d ejections for one site's trouble", o.ejections)
	}
	res.checkSiteRequests()
}

func (res *result) checkSiteRequests() {
	o := res.siteFaults
	pins := map[string]string{} // exits by sticky id
	for _, r := range o.requests {
		learning := r.site == blockedSite && !r.end.Before(o.failing.from) && r.start.Before(o.avoiding().from)
		switch {
		case r.err != nil && !learning:
			res.addf(&res.siteLost, "lost to %s: %s: %v", r.site, r, r.err)
		case r.err == nil && r.site == otherSite && r.session != "":
			if pin, ok := pins[r.session]; ok && pin != r.exitIP {
				res.addf(&res.moved, "sticky id of %s left %s: %s", otherSite, pin, r)
			}
			pins[r.session] = r.exitIP
		}
	}
}
