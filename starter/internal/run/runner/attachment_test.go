package runner

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// attachToWorkers keeps an attachment until detach is called. nextWorker accepts its next link.
func attachToWorkers(t *testing.T, out io.Writer) (
	a *attachment, nextWorker func() *runlink.WorkerSide, detach func(),
) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll(filepath.Dir(fleetdir.RunsSocket), 0o700))
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: fleetdir.RunsSocket})
	require.NoError(t, err)
	t.Cleanup(func() { _ = socket.Close() })
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)

	a = &attachment{port: port, patience: time.Hour, out: out, exits: new(exitWatch), ledger: runsummary.NewLedger()}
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

func TestAttachment_PassesTheLatestHoldsToTheNextWorker(t *testing.T) {
	_, nextWorker, detach := attachToWorkers(t, io.Discard)
	defer detach()
	now := time.Now().UTC()
	ended := runlink.Hold{Site: "news.example", Until: now.Add(-time.Hour)}
	earlier := runlink.Hold{Site: "shop.example", ClientKind: 1, Until: now.Add(time.Hour)}
	latest := runlink.Hold{Site: "shop.example", ClientKind: 1, Until: now.Add(2 * time.Hour)}

	first := nextWorker()
	first.Send(runlink.Message{Kind: runlink.Holding, Holds: []runlink.Hold{ended, earlier}})
	first.Send(runlink.Message{Kind: runlink.Holding, Holds: []runlink.Hold{latest}})
	first.Send(runlink.Message{Kind: runlink.Released})
	require.Equal(t, []runlink.Hold{latest}, nextWorker().Hello.Holds)
}

func TestAttachment_DoesNotBlameTheQueueForWhatASignalHasEnded(t *testing.T) {
	t.Parallel()
	a := &attachment{ledger: runsummary.NewLedger()}
	lose := func(id uint64) {
		a.count(&runlink.Traffic{Requests: []runlink.Request{
			{ID: id, Miss: runlink.MissedInQueue, Queue: runlink.QueueOfRate},
			{ID: id + 1, Miss: runlink.MissedByBan},
		}})
	}
	lose(1)
	a.beginWindDown(runlink.WindDown{Until: time.Now().Add(time.Hour)})
	lose(3)

	var s runsummary.Summary
	s.SetTraffic(a.traffic, a.ledger)
	want := map[runlink.Miss]int64{runlink.MissedInQueue: 1, runlink.MissedUnsent: 1, runlink.MissedByBan: 2}
	require.Equal(t, want, s.Missing.Causes)
}

// followWorker returns the refusal of a worker that sends some lines, and then closes its link.
func followWorker(t *testing.T, a *attachment, lines string) error {
	t.Chdir(t.TempDir())
	socket, err := net.ListenUnix("unix", &net.UnixAddr{Name: "runs.sock"})
	require.NoError(t, err)
	defer socket.Close()
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer port.Close()
	link, err := runlink.Dial(t.Context(), "runs.sock", runlink.Hello{}, port)
	require.NoError(t, err)

	conn, err := socket.AcceptUnix()
	require.NoError(t, err)
	defer conn.Close()
	_, err = io.WriteString(conn, lines)
	require.NoError(t, errors.Join(err, conn.CloseWrite()))
	released := make(chan error, 1)
	a.follow(t.Context(), link, released)
	return <-released
}

func TestAttachment_TakesAWorkerForDeadOnlyIfItHasServedThePort(t *testing.T) {
	const attached = `{"protocol":1,"kind":"attached"}`
	const ended = `{"protocol":1,"kind":"ended"}`
	for lines, isDead := range map[string]bool{"": false, attached: true, attached + ended: false} {
		a := &attachment{ledger: runsummary.NewLedger(), ready: make(chan struct{})}
		close(a.ready)
		require.NoError(t, followWorker(t, a, lines))

		var s runsummary.Summary
		s.SetTraffic(a.traffic, a.ledger)
		require.Equal(t, isDead, s.Incomplete, lines)
	}
}

func TestAttachment_RefusesAWorkerOfAnEarlierRelease(t *testing.T) {
	a := &attachment{ready: make(chan struct{})}
	require.ErrorIs(t, followWorker(t, a, `{"kind":"ready"}`), errOldWorker)
	require.False(t, a.isReady())
}

func TestAttachment_FollowsAnOutageAcrossWorkers(t *testing.T) {
	noExit := runlink.Message{Kind: runlink.NoExit, Text: "it timed out"}
	for wantReason, site := range map[string]*runlink.Site{"it timed out": {Requests: 1}, "": {ReceivedBytes: 1}} {
		a, nextWorker, detach := attachToWorkers(t, io.Discard)
		first := nextWorker()
		first.Send(noExit)
		first.Send(runlink.Message{Kind: runlink.Released})
		traffic := &runlink.Traffic{Sites: map[string]*runlink.Site{"shop.example": site}}
		nextWorker().Send(runlink.Message{Kind: runlink.Counted, Traffic: traffic})
		detach()
		require.Equal(t, wantReason, a.exits.current().reason)
	}
}

func TestAttachment_EndsWithoutAWorker(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.MkdirAll(folder.StateDir, 0o700))
	keep := func(t *testing.T, limit time.Duration) (*attachment, error) {
		port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
		require.NoError(t, err)
		a := &attachment{port: port, patience: patienceWithHost, exits: new(exitWatch)}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		return a, a.keep(ctx)
	}

	synctest.Test(t, func(t *testing.T) {
		_, err := keep(t, time.Hour)
		require.ErrorIs(t, err, errFleetStopped)
	})

	withdraw, err := fleetdir.Running{}.Publish()
	require.NoError(t, err)
	defer withdraw()
	synctest.Test(t, func(t *testing.T) {
		a, err := keep(t, workerRestartTime+10*time.Second)
		require.NoError(t, err)
		require.InDelta(t, 10, a.exits.current().length.Seconds(), 1, "a worker that never returns is an outage")
	})
}

func TestAttachment_CountsARequestThatNoWorkerHasAccepted(t *testing.T) {
	a, nextWorker, detach := attachToWorkers(t, io.Discard)
	nextWorker()
	for _, sent := range []string{"CONNECT shop.example:443 HTTP/1.1\r\n\r\n", ""} {
		conn, err := net.Dial("tcp", a.port.Addr().String())
		require.NoError(t, err)
		_, err = io.WriteString(conn, sent)
		require.NoError(t, errors.Join(err, conn.Close()))
	}
	detach()
	require.EqualValues(t, 1, a.ledger.MissingPages())
}

func TestAttachment_DoubtsACrawlThatWasKeptWaitingForAWorker(t *testing.T) {
	t.Parallel()
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer port.Close()
	a := &attachment{port: port, ledger: runsummary.NewLedger(), ready: make(chan struct{})}
	close(a.ready)
	a.ledger.Add(runlink.Request{ID: 1})
	shortfall := func() string { return a.ledger.Shortfall(runsummary.Allowance{}) }

	a.noteAbsence(time.Minute)
	require.Empty(t, shortfall(), "no client is waiting")
	conn, err := net.Dial("tcp", port.Addr().String())
	require.NoError(t, err)
	defer conn.Close()
	require.Eventually(t, func() bool { return hasWaitingConnection(port) }, time.Minute, time.Millisecond)
	a.noteAbsence(longestHandOver)
	require.Empty(t, shortfall())

	a.noteAbsence(time.Minute)
	a.noteAbsence(2 * time.Minute)
	require.Contains(t, shortfall(), "--max-missing 1 ")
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
