package sitestats

import (
	"math"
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

// addWork counts a request or a refusal. run is nil unless it is that of a run.
func addWork(token, site *row, run *Work, now time.Duration) {
	token.work.add(1, now)
	site.work.add(1, now)
	if run == nil {
		return
	}
	run.add(1, now)
	if !site.isMainWorkOfRun(now) { // otherwise one link in a broad crawl would lower the site's share
		site.run = run
	}
}

func (r *row) isMainWorkOfRun(now time.Duration) bool {
	if r.run == nil {
		return false
	}
	whole := r.run.amountAt(now)
	return whole >= 1 && r.work.amountAt(now) >= MainShare*whole
}

// shareOf returns the largest share that a site has in the work of a token or of a run. Runs are told apart, because
// all those without a token have one name.
func (r *reporter) shareOf(rows []*row) (share float64) {
	if len(rows) == 0 && r.hasForgottenSites {
		return leastShare
	}
	for _, site := range rows {
		whole := site.run
		if token, found := r.tokens.Peek(key{token: site.token}); found && whole == nil {
			whole = &token.work
		}
		if whole == nil || whole.amountAt(r.now) == 0 {
			return 0
		}
		share = max(share, site.work.amountAt(r.now)/whole.amountAt(r.now), leastShare)
	}
	return min(math.Round(share/leastShare)/(1/leastShare), 1)
}
