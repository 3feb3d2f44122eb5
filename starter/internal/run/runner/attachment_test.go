package runner

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// attachToWorkers keeps an attachment until detach is called. nextWorker accepts its next link.
func attachToWorkers(t *testing.T, out io.Writer) (
	a *attachment, nextWorker func() *runlink.WorkerSide, detach func(),
) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll(filepath.Dir(folder.RunsSocket), 0o700))
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: folder.RunsSocket})
	require.NoError(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)

	a = &attachment{port: port, patience: time.Hour, out: out}
	ctx, cancel := context.WithCancel(t.Context())
	kept := make(chan error, 1)
	go func() { kept <- a.keep(ctx) }()

	var workers []*runlink.WorkerSide
	nextWorker = func() *runlink.WorkerSide {
		conn, err := socket.AcceptUnix()
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		worker, err := runlink.Accept(conn)
		require.NoError(t, err)
		require.NoError(t, worker.Port.Close())
		workers = append(workers, worker)
		return worker
	}
	detach = func() {
		cancel()
		for _, worker := range workers {
			worker.Send(runlink.Message{Kind: runlink.Ended})
		}
		require.NoError(t, <-kept)
	}
	return a, nextWorker, detach
}

func TestAttachment_TellsEveryWorkerOfAWindDown(t *testing.T) {
	a, nextWorker, detach := attachToWorkers(t, io.Discard)
	draining := nextWorker()
	draining.Send(runlink.Message{Kind: runlink.Released})
	current := nextWorker()
	a.beginWindDown(runlink.WindDown{Until: time.Now().Add(time.Hour)})
	current.Send(runlink.Message{Kind: runlink.Released})
	successor := nextWorker()
	detach()

	for i, worker := range []*runlink.WorkerSide{draining, current, successor} {
		var told runlink.WindDown
		worker.AwaitEnd(func(w runlink.WindDown) { told = w })
		require.True(t, told.IsInForce(), "worker %d", i)
	}
}

func TestAttachment_DoesNotBlameTheQueueForWhatASignalHasEnded(t *testing.T) {
	t.Parallel()
	a := new(attachment)
	lose := func() {
		losses := []runlink.Loss{{Cause: runlink.LostToRate, Count: 8}, {Cause: runlink.LostToStatus, Count: 1}}
		a.count(&runlink.Traffic{Hosts: map[string]*runlink.Host{"shop.example": {Losses: losses}}})
	}
	lose()
	a.beginWindDown(runlink.WindDown{Until: time.Now().Add(time.Hour)})
	lose()
	require.Equal(t, &runlink.Host{
		Unsent: 8, Losses: []runlink.Loss{{Cause: runlink.LostToRate, Count: 8}, {Cause: runlink.LostToStatus, Count: 2}},
	}, a.traffic.Hosts["shop.example"])
}

func TestAttachment_WarnsOfAnOverloadOnce(t *testing.T) {
	var out strings.Builder
	_, nextWorker, detach := attachToWorkers(t, &out)
	first := nextWorker()
	first.Send(runlink.Message{Kind: runlink.Overloaded, Text: "too many"})
	first.Send(runlink.Message{Kind: runlink.Released})
	nextWorker().Send(runlink.Message{Kind: runlink.Overloaded, Text: "still too many"})
	detach()
	require.Equal(t, "warning: too many\n", out.String())
}
