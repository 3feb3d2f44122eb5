package up

import (
	"net"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

func TestAwaitLastRun_WaitsOnlyForAProcessThatMayHaveThePort(t *testing.T) {
	const exitsAfter = 40 * time.Second
	for name, c := range map[string]struct {
		log               string // that a process of the last run still writes
		portIsBusy, stuck bool
		wantWait          bool
	}{
		"a worker":                      {log: statedir.WorkerLog, portIsBusy: true, wantWait: true},
		"Temporal":                      {log: statedir.ServerLog, portIsBusy: true, wantWait: true},
		"a worker that never exits":     {log: statedir.WorkerLog, portIsBusy: true, stuck: true, wantWait: true},
		"a worker that ends a download": {log: statedir.WorkerLog},
		"another program":               {log: "other.log", portIsBusy: true},
	} {
		t.Run(name, func(t *testing.T) {
			foldertest.Enter(t, "local")
			state := foldertest.Lock(t)
			require.NoError(t, os.MkdirAll(state.Path(statedir.LogDir), 0o700))
			log, err := logfile.Append(state.Path(statedir.LogDir, c.log))
			require.NoError(t, err)
			defer log.Close()
			var ports settings.Ports // 0 is always free
			if c.portIsBusy {
				l, err := net.Listen("tcp", "127.0.0.1:0")
				require.NoError(t, err)
				defer l.Close()
				ports.Metrics.Number = l.Addr().(*net.TCPAddr).Port
			}

			synctest.Test(t, func(t *testing.T) {
				if !c.stuck {
					defer time.AfterFunc(exitsAfter, func() { _ = log.Close() }).Stop()
				}
				var out strings.Builder
				start := time.Now()
				newFleet(state, foldertest.LocalOnly(), &out).awaitLastRun(t.Context(), settings.Folder{}, ports)
				require.Equal(t, c.wantWait, strings.Contains(out.String(), "waiting for the processes of the last run"))
				require.Equal(t, c.wantWait, time.Since(start) >= exitsAfter)
				require.Equal(t, c.stuck, time.Since(start) >= supervisor.WorkerStopTimeout(state, 0))
			})
		})
	}
}
