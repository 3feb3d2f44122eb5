package providers

import "context"

// ProgressFunc receives the progress of a long operation. total is 0 if unknown, and label
// describes the work.
type ProgressFunc func(done, total int64, label string)

type progressKey struct{}

// WithProgress returns a context in which Progress calls report. Activities use it to send
// heartbeats, which keeps Temporal out of providers.
func WithProgress(ctx context.Context, report ProgressFunc) context.Context {
	return context.WithValue(ctx, progressKey{}, report)
}

// Progress reports progress to the context's ProgressFunc, if it has one.
func Progress(ctx context.Context, done, total int64, label string) {
	if report, ok := ctx.Value(progressKey{}).(ProgressFunc); ok {
		report(done, total, label)
	}
}
