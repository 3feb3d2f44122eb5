package runner

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/starter/internal/notify"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

// notifyIfNeeded tells the owner of a run that has not succeeded.
func (r *run) notifyIfNeeded(ctx context.Context, o outcome) {
	_, hasTerminal := foregroundGroup()
	if text := r.message(o, hasTerminal); text != "" {
		notifyOwner(ctx, r.settings, text, r.out)
	}
}

// message returns "" if all is well, or if someone has pressed Ctrl-C and so knows. It has the program's name, but not
// its arguments, which may be secret.
func (r *run) message(o outcome, hasTerminal bool) string {
	s := &r.summary
	isInterrupted := o.hasGotCtrlC() || s.ExitCode == exitSignalBase+int(syscall.SIGINT)
	if hasTerminal && isInterrupted && s.ExitCode != ExitFailure {
		return ""
	}
	if s.ExitCode == 0 {
		return ""
	}

	// The reasons come first, because a long message is cut.
	lines := []string{fmt.Sprintf("FAILED: %s exited with %d", r.subject(), s.ExitCode)}
	if s.Shortfall != "" {
		lines = append(lines, s.Shortfall)
	}
	if s.Error != "" {
		lines = append(lines, cmp.Or(r.discreetError, s.Error))
	}
	return strings.Join(append(lines, s.Text()), "\n")
}

// subject names the run in a message.
func (r *run) subject() string {
	if name := r.Command.name(); name != "" {
		return "the run of " + name
	}
	return "the run"
}

// notifyOwner sends text to notify.url, if that is set.
func notifyOwner(ctx context.Context, cfg settings.Folder, text string, out io.Writer) {
	if !cfg.Notify.URL.IsSet() {
		return
	}
	var lines []string
	for line := range strings.Lines(strings.TrimSpace(text)) {
		lines = append(lines, terminal.Clean(strings.TrimPrefix(strings.TrimRight(line, "\n"), runsummary.Prefix)))
	}
	if err := notify.Send(context.WithoutCancel(ctx), cfg.Config, strings.Join(lines, "\n")); err != nil {
		_, _ = fmt.Fprintf(out, "warning: the failure could not be reported: %v\n", err)
	}
}
