// Package decorators adds tracing and metrics to any provider.
package decorators

import (
	"go.opentelemetry.io/otel/trace"

	"github.com/egressfleet/egressfleet/providers"
)

// Stack wraps p with metrics and, outermost, tracing. name is the provider's configured name.
func Stack(p providers.Provider, name string, tracer trace.Tracer, metrics *Metrics) providers.Provider {
	return WithTracing(WithMetrics(p, name, metrics), name, tracer)
}

const resultOK = "ok"

// result returns the class of err as a label value, or "ok" for nil.
func result(err error) string {
	if err == nil {
		return resultOK
	}
	return string(providers.ClassOf(err))
}

// call identifies a provider call. id is empty if unknown.
type call struct{ op, id string }
