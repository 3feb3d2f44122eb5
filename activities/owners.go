package activities

import (
	"context"
	"time"
)

// Reader reads the state of proxy workflows from Temporal.
type Owners interface {
	// LivingUIDs returns the UIDs that Visibility lists as running. The list lags and may be
	// empty, so absence from it proves nothing.
	LivingUIDs(ctx context.Context) (map[string]bool, error)
	// Owner reads the workflow of owner (namespace/name) from primary storage. uid is the UID
	// marked on the resource.
	Owner(ctx context.Context, owner, uid string) (OwnerState, error)
	// Birth returns the start time of the installation record, or zero if there is none.
	Birth(ctx context.Context) (time.Time, error)
}

// State describes the latest workflow with an owner's name.
type OwnerState struct {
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
