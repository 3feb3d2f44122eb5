package providers

import (
	"context"
	"log/slog"
)

// Provider log levels. All are below Info, so providers are quiet by default. Contract §4.17.
const (
	LevelOutcome = slog.LevelDebug     // one line per operation and per failed backend call
	LevelDetail  = slog.LevelDebug - 4 // request and response, without secrets
	LevelWire    = slog.LevelDebug - 8 // raw wire, redacted
)

type loggerKey struct{}

// WithLogger returns a context that carries l. Callers attach traceID and spanID to l to
// correlate a provider's logs with the trace. Contract §9.
func WithLogger(ctx context.Context, l *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, l)
}

// Logger returns the context's logger, or slog.Default(). Providers must fetch it on every call,
// because a stored logger lacks that call's trace IDs.
func Logger(ctx context.Context) *slog.Logger {
	if l, ok := ctx.Value(loggerKey{}).(*slog.Logger); ok && l != nil {
		return l
	}
	return slog.Default()
}
