package control

import (
	"context"
	"net"
	"os"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// ProblemsSocket is for supervision.AskProblems. It is not the socket of restarts, because those take their time, and
// because "up" of release 0.3.0 takes any request there for one.
const ProblemsSocket = folder.StateDir + "/problems.sock"

const socketCheckInterval = time.Second

// ServeProblems answers at ProblemsSocket until ctx is done. It creates the socket again if that is removed, since the
// loss of the state directory is among the problems. The caller must hold the lock of that directory.
func ServeProblems(ctx context.Context, findings func(context.Context) supervision.Findings) {
	var serving sync.WaitGroup
	defer serving.Wait()
	stop := func() {}
	open := func() {
		stop()
		serving.Wait() // closing a listener removes the file at its path
		l, err := listen(ctx, ProblemsSocket)
		if err != nil {
			return
		}
		socketCtx, cancel := context.WithCancel(ctx)
		stop = cancel
		serving.Go(func() {
			accept(socketCtx, l, func(conn net.Conn) {
				serving.Go(func() { supervision.AnswerProblems(conn, findings(socketCtx)) })
			})
		})
	}
	open()
	timing.Every(ctx, socketCheckInterval, func() {
		if _, err := os.Stat(ProblemsSocket); err != nil {
			open()
		}
	})
	stop()
}
