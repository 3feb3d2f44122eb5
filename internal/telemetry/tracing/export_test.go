package tracing

import (
	"context"

	"go.opentelemetry.io/otel/propagation"
	commonpb "go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/converter"
)

// Header returns the Temporal header that a traced client would send.
func Header(ctx context.Context) (*commonpb.Header, error) {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	payload, err := converter.GetDefaultDataConverter().ToPayload(map[string]string(carrier))
	return &commonpb.Header{Fields: map[string]*commonpb.Payload{"_tracer-data": payload}}, err
}
