package banwatch

import (
	"context"
	"net/http"
	"net/url"
	"sync"

	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
)

// maxInvestigations limits those that run at once, and separately those that wait.
const maxInvestigations = 16

// FetchFunc requests a page through an exit, within the site's limits. ok is false if there is no response.
type FetchFunc func(ctx context.Context, page *http.Request, exit *balancer.Candidate) (status int, ok bool)

// investigation is a series of comparisons that the gateway makes itself.
type investigation struct {
	*Denial
	page  *http.Request
	rule  *siterule.Rule
	fetch FetchFunc
}

// Investigate is for a denial of req that no peer has been asked about. If the exit has had several, it is
// compared with its peers in the background.
func (d *Denial) Investigate(req *http.Request, rule *siterule.Rule, fetch FetchFunc) {
	w := d.watch
	if due := w.evidence.beginInvestigation(d.mark); !due {
		return
	}
	select {
	case w.investigations <- &investigation{Denial: d, page: anonymousRequest(req), rule: rule, fetch: fetch}:
	default:
		w.evidence.endInvestigation(d.mark)
	}
}

// anonymousRequest returns a GET for the path of req, or for the front page if req is no GET. It has neither the
// client's credentials nor its query, which can hold a key. Those must not be seen from another address.
func anonymousRequest(req *http.Request) *http.Request {
	page := &http.Request{Method: http.MethodGet, Host: req.Host, Header: http.Header{}, URL: frontPage(req.URL)}
	if req.Method == http.MethodGet {
		page.URL.Path = req.URL.Path
		page.URL.RawPath = req.URL.RawPath
	}
	for _, name := range []string{"User-Agent", "Accept", "Accept-Encoding", "Accept-Language"} {
		if value := req.Header.Get(name); value != "" {
			page.Header.Set(name, value)
		}
	}
	return page
}

func frontPage(u *url.URL) *url.URL { return &url.URL{Scheme: u.Scheme, Host: u.Host, Path: "/"} }

// Run makes the gateway's own comparisons until ctx is done.
func (w *Watch) Run(ctx context.Context) {
	var workers sync.WaitGroup
	defer workers.Wait()
	for range maxInvestigations {
		workers.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case i := <-w.investigations:
					i.run(ctx)
					w.evidence.endInvestigation(i.mark)
				}
			}
		})
	}
}

// run compares until the exit is served or banned, or the peers turn out to do no better.
func (i *investigation) run(ctx context.Context) {
	for losses, ties := 0, 0; ties <= losses+1; {
		peers := i.watch.opts.Balancer.Begin(i.Peers)
		peer, err := peers.Next()
		if err != nil || peers.IsBanned(i.Peers.DeniedExit) {
			return
		}
		round := losses + ties
		if round == 0 && i.Peers.Suspected(peer.ExitID) {
			return // the site refuses every exit, and should get no further requests for it
		}

		// The two take turns to go first, or a site that refuses every second request would always hit the same.
		peerServed, goOn := i.compare(ctx, peer, round%2 == 1)
		if !goOn {
			return
		}
		if !peerServed {
			ties++
			if losses == 0 { // the page may be forbidden for all, at least without its query
				i.page.URL = frontPage(i.page.URL)
			}
			continue
		}

		losses++
		i.mark.rounds++ // each of these comparisons starts after the previous one has ended
		if settled := i.PeerServed(); settled {
			return
		}
	}
	i.watch.evidence.tied(i.mark)
}

// compare requests the page through both exits. goOn is false unless the suspected one is refused again.
func (i *investigation) compare(ctx context.Context, peer *balancer.Candidate, peerFirst bool) (peerServed, goOn bool) {
	askPeer := func() {
		status, ok := i.fetch(ctx, i.page, peer)
		peerServed = ok && i.rule.Serves(status)
	}
	if peerFirst {
		askPeer()
	}
	status, ok := i.fetch(ctx, i.page, i.Peers.DeniedExit)
	if ok && i.rule.Serves(status) {
		i.watch.evidence.servedOwnRequest(i.mark)
	}
	if !ok || !i.rule.IsBan(status) {
		return false, false
	}
	if !peerFirst {
		askPeer()
	}
	return peerServed, true
}
