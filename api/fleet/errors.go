package fleet

import "github.com/egressfleet/egressfleet/internal/fleeterr"

// Sentinel errors; see package fleeterr.
var (
	ErrNotFound    = fleeterr.ErrNotFound
	ErrNoPool      = fleeterr.ErrNoPool
	ErrConflict    = fleeterr.ErrConflict
	ErrUnavailable = fleeterr.ErrUnavailable
	ErrNoWorker    = fleeterr.ErrNoWorker
	ErrNoSchedule  = fleeterr.ErrNoSchedule
	ErrNoRun       = fleeterr.ErrNoRun
)

// Error types; see package fleeterr.
type (
	ConflictError = fleeterr.ConflictError
	LeftError     = fleeterr.LeftError
	FirstRunError = fleeterr.FirstRunError
)
