package lifecycle

import (
	"context"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/supervision"
)

// Notify logs text, and has the supervisor show it. A replaced worker leaves that to its successor.
func (p *Process) Notify(ctx context.Context, level slog.Level, text string) {
	if p.replaced.Load() {
		return
	}
	p.log.LogAttrs(ctx, level, text)
	p.show(level, text)
}

func (p *Process) show(level slog.Level, text string) {
	if p.replaced.Load() {
		return
	}
	if level >= slog.LevelWarn {
		text = "warning: " + text
	}
	p.Tell(supervision.Message{Kind: supervision.Notice, Text: text})
}

// FileLog returns the logger for a file or a list that is reloaded. The supervisor shows its errors too, since the user
// who has just made an edit is not reading the log.
func (p *Process) FileLog() *slog.Logger {
	return slog.New(slog.NewMultiHandler(p.log.Handler(), errorNotices{p}))
}

// errorNotices is a slog.Handler that shows the message and the attribute "error" of each error.
type errorNotices struct{ process *Process }

func (errorNotices) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelError
}

func (h errorNotices) WithAttrs([]slog.Attr) slog.Handler { return h }

func (h errorNotices) WithGroup(string) slog.Handler { return h }

func (h errorNotices) Handle(_ context.Context, r slog.Record) error {
	text := r.Message
	for attr := range r.Attrs {
		if attr.Key == "error" {
			text += ": " + attr.Value.String()
		}
	}
	h.process.show(r.Level, text)
	return nil
}
