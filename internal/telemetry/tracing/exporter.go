package tracing

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"go.opentelemetry.io/contrib/exporters/autoexport"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
)

// environment reads the OTEL_* variables. OpenTelemetry reads the process's own, so it must return the same.
type environment func(name string) string

// newExporter returns the exporter that the variables select.
func (env environment) newExporter(ctx context.Context) (sdktrace.SpanExporter, error) {
	name := cmp.Or(env("OTEL_TRACES_EXPORTER"), "otlp")
	protocol := cmp.Or(env("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"), env("OTEL_EXPORTER_OTLP_PROTOCOL"))
	if name == "otlp" && protocol == "http/json" {
		return otlptracehttp.New(ctx) // it supports that protocol, which autoexport does not know
	}
	return autoexport.NewSpanExporter(ctx)
}

// hideLogin replaces an exporter's error if an endpoint may contain a login. The exporters drop the login of a
// well-formed http or https URL. In any other endpoint, they take it for part of the address, which errors quote.
func (env environment) hideLogin(err error) error {
	if err == nil {
		return nil
	}
	for _, name := range []string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "OTEL_EXPORTER_OTLP_ENDPOINT"} {
		if strings.Contains(env(name), "@") {
			return fmt.Errorf("the reason is hidden because %s contains an @; a login there is never sent, "+
				"so move it to OTEL_EXPORTER_OTLP_HEADERS", name)
		}
	}
	return err
}
