package runner

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/notify"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/terminal"
)

// notifyIfFailed tells the owner of a run that has not succeeded, unless someone has pressed Ctrl-C and so knows. The
// message has the program's name, but not its arguments, which may be secret.
func (r *run) notifyIfFailed(ctx context.Context) {
	s := &r.summary
	if !r.hasEntered || s.ExitCode == 0 || s.ExitCode == exitSignalBase+int(syscall.SIGINT) {
		return
	}
	text := fmt.Sprintf("FAILED: the run of %s exited with %d", filepath.Base(r.Command.Args[0]), s.ExitCode)
	if s.Error != "" {
		text += "\n" + s.Error
	}
	notifyOwner(ctx, text+"\n"+s.Text(), r.out)
}

// notifyOwner sends text to the notify.url of the folder in the working directory, if it has one.
func notifyOwner(ctx context.Context, text string, out io.Writer) {
	cfg, err := settings.LoadFolder(os.Environ())
	if err != nil && !cfg.Notify.URL.IsSet() { // a slip in the settings is among the things to report
		cfg, _ = settings.LastGoodFolder(os.Environ(), folder.Memory(), nil)
	}
	if !cfg.Notify.URL.IsSet() {
		return
	}
	var lines []string
	for line := range strings.Lines(strings.TrimSpace(text)) {
		lines = append(lines, terminal.Clean(strings.TrimPrefix(strings.TrimRight(line, "\n"), "egressfleet: ")))
	}
	if err := notify.Send(context.WithoutCancel(ctx), cfg.Config, strings.Join(lines, "\n")); err != nil {
		_, _ = fmt.Fprintf(out, "warning: the failure could not be reported: %v\n", err)
	}
}
