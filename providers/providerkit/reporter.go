package providerkit

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/providers"
)

// Reporter logs the outcome of a provider's operations and wraps their errors.
type Reporter struct {
	Type string // provider type, which prefixes each message
	Name string // configured name of the provider
}

// Logger returns the context's logger with the provider's name attached.
func (r Reporter) Logger(ctx context.Context) *slog.Logger {
	return providers.Logger(ctx).With(slog.String("provider", r.Name))
}

// Success logs a successful operation.
func (r Reporter) Success(ctx context.Context, op, id string, attrs ...slog.Attr) {
	attrs = append([]slog.Attr{slog.String("providerID", id)}, attrs...)
	r.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, r.Type+" "+op, attrs...)
}

// Fail logs a failed operation and returns err as a *providers.Error. To log more attributes, add
// them to ctx with providers.WithLogger.
func (r Reporter) Fail(ctx context.Context, class providers.Class, op, id string, err error) error {
	r.Logger(ctx).LogAttrs(ctx, providers.LevelOutcome, r.Type+" "+op+" failed",
		slog.String("providerID", id), slog.String("class", string(class)), slog.String("error", err.Error()))
	return providers.Wrap(class, op, r.Name, id, err)
}
