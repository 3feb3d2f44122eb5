package gateway

// meter makes the dialer count the bytes of each connection to an upstream in the ledger.
func (g *Gateway) meter() { g.dialer.Meter = g.opts.Ledger }
