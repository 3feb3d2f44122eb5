package worker

import (
	"github.com/egressfleet/egressfleet/internal/gateway"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// peerGroup returns nil without gateway.peers.
func (p *process) peerGroup() *peering.Group {
	cfg := p.cfg.Gateway
	if len(cfg.Peers) == 0 {
		return nil
	}
	return peering.New(peering.Options{
		List: peerlist.List{Entries: cfg.Peers}, CertificateFile: cfg.TLS.Certificate, Ledger: p.ledger, Logger: p.log,
		OnPeerRequest: gateway.UncountConnection,
	})
}
