package providers

import (
	"context"
	"time"
)

// Inventorier is an optional interface, found with As, that extends ListByTag with leftover
// resources and unreadable locations.
type Inventorier interface {
	Inventory(ctx context.Context) (Inventory, error)
}

// Inventory is one listing of a backend.
type Inventory struct {
	Instances []Instance
	Leftovers []Leftover // secondary resources without an instance
	// Omitted lists the locations (ID prefixes) or IDs that could not be read. It includes those
	// whose pages may have skipped an entry. Callers must not treat instances there as missing.
	Omitted []string
	// Pending lists the entries of Omitted that stand for a create whose outcome will be known within
	// minutes. A caller that must leave nothing behind should list again until there is none.
	Pending []string
}

// Leftover is a marked secondary resource, such as a disk, whose instance does not exist.
type Leftover struct {
	ID           string // accepted by Delete
	Kind         string // "volume", "record", …
	UID          string
	Installation string
	Owner        string
	CreatedAt    time.Time
}
