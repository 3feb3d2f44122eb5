package diagnosis

import "context"

// Sharer is an optional interface, found with providers.As, of providers that create resources for
// all of an installation's instances, such as a firewall.
type Sharer interface {
	// PruneShared deletes those that no instance uses, without a grace period, and names those that
	// still exist, such as "firewall egressfleet-crawl".
	PruneShared(ctx context.Context) ([]string, error)
}
