package cloudapi

import (
	"errors"
	"time"

	"github.com/egressfleet/egressfleet/providers"
)

// FailureTTL is how long Get reports the failed create of an instance that no longer exists. Nothing
// in the cloud could record a Delete of that instance, so the report has to expire.
const FailureTTL = 15 * time.Minute

// BootError is the failure of a create that the cloud had accepted.
type BootError struct{ Err error }

func (e BootError) Error() string { return e.Err.Error() }
func (e BootError) Unwrap() error { return e.Err }

// FailedOp returns the operation under which Get reports err. A BootError belongs to the create,
// which is how providers.IsCreateFailed recognises it.
func FailedOp(err error) string {
	if _, failed := errors.AsType[BootError](err); failed {
		return providers.OpCreate
	}
	return providers.OpGet
}
