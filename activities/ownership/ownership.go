// Package ownership determines whether a backend resource belongs to a running proxy.
// Garbage collection and adoption both rely on it.
package ownership

import (
	"context"
	"fmt"
	"time"
)

// MinAge is the default age below which a resource is never an orphan.
const MinAge = 10 * time.Minute

// MaxConcurrentLookups limits the concurrent calls of Reader.Owner in one sweep.
const MaxConcurrentLookups = 8

// Reader reads the state of proxy workflows from Temporal.
type Reader interface {
	// OpenUIDs returns the UIDs that Visibility lists as running. The list lags and may be
	// empty, so absence from it proves nothing.
	OpenUIDs(ctx context.Context) (map[string]bool, error)
	// Owner reads the workflow of owner (namespace/name) from primary storage. uid is the UID
	// marked on the resource.
	Owner(ctx context.Context, owner, uid string) (State, error)
	// DrainedAfterJob returns when the instance of a proxy that Temporal has ended with its job has drained. It is
	// zero for any other proxy.
	DrainedAfterJob(ctx context.Context, owner, uid string) (time.Time, error)
	// InstallationTime returns the start time of the installation record, or zero if there is none.
	InstallationTime(ctx context.Context) (time.Time, error)
}

// State describes the latest workflow with an owner's name.
type State struct {
	Found   bool
	Running bool
	UID     string // empty until a worker has published it
	Status  string // Temporal's workflow status
	// Ended is true if the workflow with the requested UID has closed, even if its name was
	// reused.
	Ended bool
	// InstanceID is the instance that a settled proxy runs on, and Provider its provider.
	// Both are empty while the proxy may be creating, replacing or deleting an instance.
	Provider, InstanceID string
}

// Snapshot holds the facts that all resources of one sweep are classified by.
type Snapshot struct {
	Installation string
	InstalledAt  time.Time // from Reader.InstallationTime
	MinAge       time.Duration
	OpenUIDs     map[string]bool // from Reader.OpenUIDs
}

// Load reads a Snapshot. Call it after listing the resources, so that their owners already exist.
func Load(ctx context.Context, r Reader, installation string, minAge time.Duration) (Snapshot, error) {
	openUIDs, err := r.OpenUIDs(ctx)
	if err != nil {
		return Snapshot{}, fmt.Errorf("listing the proxies: %w", err)
	}
	installedAt, err := r.InstallationTime(ctx)
	if err != nil {
		return Snapshot{}, fmt.Errorf("reading the installation record: %w", err)
	}
	return Snapshot{Installation: installation, InstalledAt: installedAt, MinAge: minAge, OpenUIDs: openUIDs}, nil
}
