// Package control lets "egressfleet restart" and "status" talk to the "egressfleet up" of the folder in the working
// directory.
//
// The two may be of different releases, so each ignores the fields that it does not know.
package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

const (
	// socketPath is relative, because the path of a socket may have only about 100 bytes. Only the owner can enter its
	// directory.
	socketPath     = folder.StateDir + "/control.sock"
	requestTimeout = 5 * time.Second
	queuedAfter    = 3 * time.Second
	// acceptRetryDelay follows a lack of file descriptors.
	acceptRetryDelay = time.Second
)

// ErrStopping means that "egressfleet up" is running but does not accept restart requests.
var ErrStopping = errors.New(`"egressfleet up" is stopping, or cannot take restarts; see its output`)

// Restart asks for a restart with the programs that are installed beside the caller.
type Restart struct {
	Worker   string `json:"worker"`
	Temporal string `json:"temporal"`
	Version  string `json:"version"` // of the caller
}

// reply is a line of progress, or the last message.
type reply struct {
	Line  string `json:"line,omitempty"`
	Done  bool   `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
}

// Handler carries out a restart, and passes its progress to say.
type Handler func(ctx context.Context, r Restart, say func(line string)) error

// Listen replaces the socket of an earlier run. The caller must hold the lock of the state directory.
func Listen(ctx context.Context) (net.Listener, error) { return listen(ctx, socketPath) }

func listen(ctx context.Context, path string) (net.Listener, error) {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return (&net.ListenConfig{}).Listen(ctx, "unix", path)
}

// Serve handles one request at a time until ctx is done, and closes l. A restart goes on if its caller leaves.
func Serve(ctx context.Context, l net.Listener, handle Handler) {
	accept(ctx, l, func(conn net.Conn) { serveRequest(ctx, conn, handle) })
}

func accept(ctx context.Context, l net.Listener, serve func(net.Conn)) {
	defer l.Close()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for ctx.Err() == nil {
		conn, err := l.Accept()
		if err == nil {
			serve(conn)
			continue
		}
		_ = sleep.For(ctx, acceptRetryDelay)
	}
}

func serveRequest(ctx context.Context, conn net.Conn, handle Handler) {
	defer conn.Close()
	var request Restart
	_ = conn.SetReadDeadline(time.Now().Add(requestTimeout))
	if err := json.NewDecoder(conn).Decode(&request); err != nil {
		return
	}
	send := func(r reply) {
		_ = conn.SetWriteDeadline(time.Now().Add(requestTimeout))
		_ = json.NewEncoder(conn).Encode(r)
	}
	last := reply{Done: true}
	if err := handle(ctx, request, func(line string) { send(reply{Line: line}) }); err != nil {
		last.Error = err.Error()
	}
	send(last)
}

// Send makes the request, copies its progress to out, and returns its result.
func (r Restart) Send(ctx context.Context, out io.Writer) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "unix", socketPath)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return ErrStopping
	}
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	if err := json.NewEncoder(conn).Encode(r); err != nil {
		return err
	}
	queued := time.AfterFunc(queuedAfter, func() {
		_, _ = fmt.Fprintln(out, `waiting for "egressfleet up", which is starting or busy with another restart …`)
	})
	defer queued.Stop()

	replies := json.NewDecoder(conn)
	for {
		var next reply
		err := replies.Decode(&next)
		queued.Stop()
		switch {
		case ctx.Err() != nil:
			return errors.New(`interrupted; the restart goes on, and "egressfleet up" prints its result`)
		case err != nil:
			return ErrStopping
		case next.Error != "":
			return errors.New(next.Error)
		case next.Done:
			return nil
		}
		_, _ = fmt.Fprintln(out, next.Line)
	}
}
