package admission

import (
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// followsResponseTime reports whether the site's rate falls while it is slow to answer. A rule with a
// concurrency already says how many requests the site can bear at once.
func (s *Site) followsResponseTime() bool {
	return s.Rule.Rate > 0 && s.Rule.Concurrency == 0 && s.Rule.Backoff != siterule.BackoffNone
}

// NoteResponseTime records how long the attempt has waited for the site, from when its request was sent. resp is nil if
// no response has come. Call it before Answered.
func (t *Ticket) NoteResponseTime(took time.Duration, resp *http.Response) {
	t.request.Site.noteResponseTime(t.turn, took, resp)
}

func (s *Site) noteResponseTime(turn *pacing.Turn, took time.Duration, resp *http.Response) {
	if resp != nil && s.Current().Rule.Serves(resp.StatusCode) {
		turn.NoteResponseTime(took)
		return
	}
	turn.NoteFailureTime(took)
}

// slowSpacing is pacing.Pacer.SlowSpacing for the site's requests under some of its rates.
func (s *Site) slowSpacing(rates []pacing.Limit[float64]) time.Duration {
	r := s.request(pacing.Client{}, pacing.PlainRequest)
	r.Limits.Rates = rates
	return s.controller.pacer.SlowSpacing(r)
}

// SlowSites is pacing.Pacer.SlowSites.
func (c *Controller) SlowSites() map[string]pacing.SlowSite { return c.pacer.SlowSites() }
