package proxy

import "go.temporal.io/sdk/interceptor"

// Direct returns an interceptor that does nothing.
//
// Deprecated: Remove it from the worker's options.
func (w *Workflow) Direct() interceptor.WorkerInterceptor {
	return &interceptor.WorkerInterceptorBase{}
}
