package runner

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/starter/internal/notify"
	"github.com/egressfleet/egressfleet/starter/internal/runsummary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

// notifyIfFailed tells the owner of a run that has not succeeded, unless someone has pressed Ctrl-C and so knows. The
// message has the program's name, but not its arguments, which may be secret.
func (r *run) notifyIfFailed(ctx context.Context) {
	s := &r.summary
	if s.ExitCode == 0 || s.ExitCode == exitSignalBase+int(syscall.SIGINT) {
		return
	}
	text := fmt.Sprintf("FAILED: the run of %s exited with %d", filepath.Base(r.Command.Args[0]), s.ExitCode)
	if s.Error != "" {
		text += "\n" + s.Error
	}
	notifyOwner(ctx, r.settings, text+"\n"+s.Text(), r.out)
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
