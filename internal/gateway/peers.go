package gateway

import (
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/clientconn"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
)

// UncountConnection is for peering.Options.OnPeerRequest. Another gateway keeps its connections open, and they must
// neither take a client's place in Limits.MaxConnections nor hold up a drain.
func UncountConnection(req *http.Request) { clientconn.FromContext(req.Context()).Forget() }

// shareSavedPauses tells the peers what an earlier process has saved, because they may have started since.
func (g *Gateway) shareSavedPauses(saved admission.SavedPauses) {
	for _, u := range saved.Unpauses {
		g.opts.Peers.Note(sitenews.NewFact(sitenews.Unpause, u.Site, "", u.At, 0))
	}
	for _, p := range saved.Pauses {
		if p.Until.After(time.Now()) {
			refusedAt := p.Until.Add(-p.Length)
			g.opts.Peers.Note(sitenews.NewFact(sitenews.Pause, p.Site, p.Exit, refusedAt, p.Length))
		}
	}
}
