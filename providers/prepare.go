package providers

import (
	"context"
	"fmt"
)

// Preparer is an optional interface, found with As, for providers that need slow set-up before
// the first Create in a location, such as downloading a base image. Until that is done, Create
// creates nothing and returns an ErrTransient caused by a *NotPreparedError.
type Preparer interface {
	// Prepare blocks until Create has its prerequisites for req. It creates no instance, and req
	// carries no user-data, labels or marks other than the installation.
	//
	// Prepare may take hours as long as it reports Progress. It must resume after a crash and
	// share work between concurrent callers. Its errors are classified like Create's. The Proxy
	// workflow calls it after a NotPreparedError and cancels it on deletion. Contract §2.5.
	Prepare(ctx context.Context, req CreateRequest) error
}

// NotPreparedError is the cause of an ErrTransient from Create when Prepare must run first.
type NotPreparedError struct {
	What string // for example "image debian-12 on host kvm-1"
}

// Error names the missing prerequisite.
func (e *NotPreparedError) Error() string { return fmt.Sprintf("%s is not available yet", e.What) }
