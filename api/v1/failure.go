package v1

import "time"

// Failure is why a proxy lacks a working instance, or cannot get rid of one. A condition has an error only until the
// next attempt begins, but a Failure lasts until the attempts have succeeded. It is stored in workflow histories: never
// rename or retype a field.
type Failure struct {
	Operation FailedOperation `json:"operation"`
	// Class is the class of the provider's error. It is empty for FailedRun.
	Class string `json:"class,omitempty"`
	// Reason is the reason that a condition gets if a call returns the error at once, such as QuotaExceeded. It is the
	// same if the backend has accepted a create and failed it later. For FailedRun, it is InstanceNotRunning.
	Reason  string    `json:"reason"`
	Message string    `json:"message,omitempty"`
	Since   time.Time `json:"since"` // when the operation first failed for this reason
}

// FailedOperation is what a Failure is about.
type FailedOperation string

// The operations that can fail.
const (
	FailedCreate FailedOperation = "create"
	FailedDelete FailedOperation = "delete"
	// FailedRun means that an instance has run, and is now neither running with an address nor stopped.
	FailedRun FailedOperation = "run"
)
