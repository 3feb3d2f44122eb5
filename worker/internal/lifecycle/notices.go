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

// ShowProblem is Show for the beginning or the end of something that is in the status. "egressfleet up" announces
// those itself, so it only gets the status sooner.
func (p *Process) ShowProblem(level slog.Level, text string) {
	if p.Instructions().ProblemsSocket == "" {
		p.Show(level, text)
	}
	p.RefreshStatus()
}

// NotifyProblem logs text, and calls ShowProblem. A replaced worker leaves that to its successor.
func (p *Process) NotifyProblem(ctx context.Context, level slog.Level, text string) {
	if p.replaced.Load() {
		return
	}
	p.log.LogAttrs(ctx, level, text)
	p.ShowProblem(level, text)
}

// RefreshStatus has the status sent to the supervisor now, instead of at the next interval.
func (p *Process) RefreshStatus() {
	select {
	case p.statusChanged <- struct{}{}:
	default:
	}
}

// StatusChanged receives when the supervisor should not have to wait for the next status.
func (p *Process) StatusChanged() <-chan struct{} { return p.statusChanged }
