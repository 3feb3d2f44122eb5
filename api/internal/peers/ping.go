package peers

import (
	"context"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Ping only greets each address of the List, so it needs no credential.
func (c *Client) Ping(ctx context.Context) []v1.Gateway {
	if c == nil {
		return nil
	}
	found := c.List.Find(ctx)
	gateways := make([]v1.Gateway, len(found))
	var greetings sync.WaitGroup
	for i, peer := range found {
		greetings.Go(func() {
			answer := Answer[struct{}]{Name: peer.Address, Err: peer.Err}
			if answer.Err == nil {
				answer.ID, answer.Err = c.greet(ctx, peer)
			}
			gateways[i] = answer.Gateway()
		})
	}
	greetings.Wait()
	return gateways
}
