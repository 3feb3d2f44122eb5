package cloudapi

import (
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// ErrQueued matches the errors of Queued.
var ErrQueued = errors.New("waiting for other creates and deletes")

// Queued returns the error of a call that was not begun because others are ahead of it. Nothing has
// failed, so the time until its turn does not use up the activity's retries. A provider must return it
// only while those other calls succeed, or it would hide an outage.
func Queued() error {
	return providers.WithRetryAfter(providerkit.WithClass(providers.ErrQuotaExceeded, ErrQueued), time.Second)
}
