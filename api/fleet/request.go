package fleet

import "github.com/egressfleet/egressfleet/workflows/proxy"

// Request holds the options of a write. The zero value is valid.
type Request struct {
	// ID is an idempotency key. If it is empty, each call is a separate request.
	ID string
	// IfGeneration, unless 0, makes the write conditional. A mismatch returns a *ConflictError
	// whose IsPrecondition is true. A missing proxy returns ErrNotFound and is not created.
	IfGeneration int64
	// Force makes a delete or replace skip spec.drainTimeout, or end a drain under way.
	Force bool
}

func (r Request) precondition() proxy.Precondition {
	return proxy.Precondition{IfGeneration: r.IfGeneration}
}
