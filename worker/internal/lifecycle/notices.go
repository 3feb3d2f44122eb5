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
	p.Show(level, text)
}

// Show is Notify for what has been logged already. The user who has just made an edit is not reading the log.
func (p *Process) Show(level slog.Level, text string) {
	if p.replaced.Load() {
		return
	}
	if level >= slog.LevelWarn {
		text = "warning: " + text
	}
	p.Tell(supervision.Message{Kind: supervision.Notice, Text: text})
}
