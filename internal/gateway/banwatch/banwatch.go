// Package banwatch finds the exits that a site has banned, from the statuses of its responses.
//
// A status such as 403 can mean that the exit is banned, that the page is forbidden for everyone, or that the site
// sheds load at random. Counting denials cannot tell these apart: a sticky id, or a crawl whose rhythm matches the
// rotation, brings one exit many forbidden pages in a row while the others succeed.
//
// So the only evidence is a comparison, in which two exits request the same page. An exit loses it if it is refused
// and its peer is served. It is banned after losing several without being served in between (evidence.go). With
// retryBanned, the clients' own requests are the comparisons. Otherwise the gateway makes them (compare.go).
package banwatch

import (
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
)

// Options configures a Watch.
type Options struct {
	Balancer *balancer.Balancer
	Bans     prometheus.Counter
	Logger   *slog.Logger
}

// Watch is safe for concurrent use.
type Watch struct {
	opts           Options
	evidence       *evidence
	investigations chan *investigation
	// banning makes the search for another exit and the ban one step. Otherwise the last two exits could be
	// banned at once, each because the other was left.
	banning sync.Mutex
}

// New returns a Watch. Call Run to let it make requests.
func New(opts Options) *Watch {
	return &Watch{opts: opts, evidence: newEvidence(), investigations: make(chan *investigation, maxInvestigations)}
}

// Served notes that a host has served a client through an exit.
func (w *Watch) Served(host string, exit *balancer.Candidate) {
	w.evidence.served(hostExit{host, exit.ExitID})
}

// Denial is a response with a ban's status.
type Denial struct {
	// Peers selects the other exits that the request could have used.
	Peers balancer.Query
	watch *Watch
	mark  mark
}

// Denied notes that a request, for which q selects the exits, got a ban's status through one of them.
func (w *Watch) Denied(q balancer.Query, exit *balancer.Candidate) *Denial {
	host := q.Destination.Host
	q.DeniedExit = exit
	q.Suspected = func(exitID string) bool { return w.evidence.suspects(hostExit{host, exitID}) }
	return &Denial{Peers: q, watch: w, mark: w.evidence.denied(hostExit{host, exit.ExitID})}
}

// PeerServed notes that another exit was served the same page. It reports whether that settles the case, because
// there is enough evidence for a ban, or because the exit has been served since the denial.
func (d *Denial) PeerServed() (settled bool) {
	switch d.watch.evidence.lost(d.mark) {
	case undecided:
		return false
	case banned:
		d.ban()
	case cleared:
	}
	return true
}

func (d *Denial) ban() {
	w := d.watch
	exit := d.Peers.DeniedExit
	host := d.Peers.Destination.Host
	if _, err := feedback.Domain("", host); err != nil { // the ban of a public suffix would cover other sites
		return
	}
	w.banning.Lock()
	defer w.banning.Unlock()
	peers := w.opts.Balancer.Begin(d.Peers)
	if !peers.HasWorkingExit() || peers.IsBanned(exit) {
		return
	}
	w.opts.Balancer.Ban(exit, host)
	w.opts.Bans.Inc()
	w.opts.Logger.Warn("a site refuses an exit and serves others; banning it",
		slog.String("exit", exit.Name), slog.String("site", host))
}
