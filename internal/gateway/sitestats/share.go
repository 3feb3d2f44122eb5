package sitestats

import (
	"math"
	"slices"
	"time"
)

// A site's share of a crawl decides how serious its trouble is. Any broad crawl has dead and unwilling sites.
const (
	// MainShare is the share from which a site is a crawl's main work.
	MainShare = 0.1
	// NotableShare is the share below which a site's trouble is not worth a word.
	NotableShare = 0.03

	// leastShare stands for a share that is too small to be known. In the API, 0 means that it is not known at all.
	leastShare = 0.001
	// workHalfLife is half the time that the statistics call recent.
	workHalfLife = Steps * Step / 2

	// maxRuns is how many runs a site tells apart.
	maxRuns = 4
	// leastKnownWork is the Work from which a site's share in a run is known: three requests, less some fading.
	leastKnownWork = 2.1
	// leastRecentWork is what is left of one request when it stops being recent.
	leastRecentWork = 0.25
	// ampleWork is the Work from which that share is known even if another run has sent the site more.
	ampleWork = 10
)

// Work counts requests and refusals, each of which fades with time. The zero value has none. The lock of the Table
// to which it is given guards it.
type Work struct {
	amount float32
	at     uint32 // in seconds from the origin of the Table
}

func (w *Work) amountAt(now time.Duration) float64 {
	elapsed := now.Truncate(time.Second) - time.Duration(w.at)*time.Second
	return float64(w.amount) / math.Exp2(float64(elapsed)/float64(workHalfLife))
}

func (w *Work) add(n float64, now time.Duration) {
	w.amount = float32(w.amountAt(now) + n)
	w.at = uint32(now / time.Second) //nolint:gosec // it lasts a century
}

// runPart is what a run has sent to one site.
type runPart struct {
	own   Work
	whole *Work // of the run
}

// addWork counts a request or a refusal. run is nil unless it is that of a run.
func addWork(token, site *row, run *Work, now time.Duration) {
	token.work.add(1, now)
	site.work.add(1, now)
	if run != nil {
		run.add(1, now)
		site.partOf(run, now).own.add(1, now)
	}
}

// partOf returns the part that r has in a run. A new one replaces that with the least work.
func (r *row) partOf(run *Work, now time.Duration) *runPart {
	if r.runs == nil {
		r.runs = new([maxRuns]runPart)
	}
	least := &r.runs[0]
	for i := range r.runs {
		p := &r.runs[i]
		if p.whole == run {
			return p
		}
		if p.own.amountAt(now) < least.own.amountAt(now) {
			least = p
		}
	}
	*least = runPart{whole: run}
	return least
}

// recentRuns returns the parts that r has had in runs within the time that the statistics call recent.
func (r *row) recentRuns(now time.Duration) (parts []runPart) {
	if r.runs == nil {
		return nil
	}
	for _, p := range r.runs {
		if p.own.amountAt(now) >= leastRecentWork {
			parts = append(parts, p)
		}
	}
	return parts
}

// shareInRuns returns the largest share that a site has in a run, or 0.
//
// In a run's first seconds, each site that it meets has a large share. The same goes for a run whose gateway has just
// restarted. The site may then have failures from before, so a few requests in one run count only if no other
// run has sent it more.
func (r *row) shareInRuns(now time.Duration) float64 {
	parts := r.recentRuns(now)
	most := 0.0
	for _, p := range parts {
		most = max(most, p.own.amountAt(now))
	}
	needed := max(min(most, ampleWork), leastKnownWork)
	var known, guessed []float64
	for _, p := range parts {
		own := p.own.amountAt(now)
		share := own / p.whole.amountAt(now)
		if own >= needed {
			known = append(known, share)
		} else {
			guessed = append(guessed, share)
		}
	}
	switch {
	case len(known) > 0:
		return slices.Max(known)
	case len(guessed) > 0:
		return slices.Min(guessed)
	default:
		return 0
	}
}

// shareOf returns the largest share that a site has in the work of a token or of a run. Runs are told apart, because
// all those without a token have one name.
func (r *reporter) shareOf(rows []*row) (share float64) {
	if len(rows) == 0 && r.hasForgottenSites {
		return leastShare
	}
	for _, site := range rows {
		token, found := r.tokens.Peek(key{token: site.token})
		if !found || token.work.amountAt(r.now) == 0 {
			return 0
		}
		inToken := site.work.amountAt(r.now) / token.work.amountAt(r.now)
		share = max(share, inToken, site.shareInRuns(r.now), leastShare)
	}
	return min(math.Round(share/leastShare)/(1/leastShare), 1)
}
