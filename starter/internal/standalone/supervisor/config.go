package supervisor

import (
	"context"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
)

// Config describes the processes. It does not change; a restart brings a new one.
type Config struct {
	Temporal temporal.Server // with a WebUI, which must be the same for the whole run
	Worker   Worker
	Ports    settings.Ports
}

// Worker describes a worker.
type Worker struct {
	Program      string
	SettingsFile string
	// Settings, unless it is nil, is used in place of whatever SettingsFile says by the time that a worker starts.
	Settings []byte
	// Applied is supervision.Start.Edited for the first worker.
	Applied []byte
	Failed  config.FailedStart // as in supervision.Start
	Environ []string
	// Sockets are opened for the worker, which opens any other port itself.
	Sockets        []sockets.Port
	ProblemsSocket string // as in supervision.Start
	RunsSocket     string // as in supervision.Start
	MemoryFile     string // as in supervision.Start
	IgnoresMemory  bool   // as in supervision.Start, for the first worker
	LivenessURL    string // needed only for Keep
	Shielded       bool   // as in child.Program
}

// serveWebUI opens the Web UI's port.
func (c Config) serveWebUI(ctx context.Context) (stop func(), _ error) {
	l, err := c.Ports.UI.Listen(ctx)
	if err != nil {
		return nil, err
	}
	return c.Temporal.WebUI.Serve(l), nil
}
