package worker

import "github.com/egressfleet/egressfleet/internal/gateway/peering"

// peerGroup returns nil without gateway.peers.
func (p *process) peerGroup() (*peering.Group, error) { return nil, nil }
