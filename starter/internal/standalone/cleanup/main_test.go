package cleanup

import (
	"os"
	"testing"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// Like the worker, the test binary doubles as an instance of the local provider.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == local.Command {
		os.Exit(local.Main(os.Args[2:]))
	}
	// The runtime crashes if the first call of signal.Notify is in a synctest bubble.
	child.CatchSIGPIPE()()
	os.Exit(m.Run())
}

// idleWorker stands in for a worker that runs until it is stopped.
func idleWorker(log string) child.Program {
	return child.Program{Name: "the worker", Path: "sleep", Args: []string{"600"}, Log: log}
}

func allTypes() providertype.Table { return builtin.Table(all.Factories()) }

func downOptions() DownOptions {
	return DownOptions{Types: allTypes(), Settings: settings.InForce()}
}
