package runner

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

const (
	redialDelay = 50 * time.Millisecond
	// longestHandOver is more than one worker takes to replace another, and less than the usual timeouts of clients.
	longestHandOver = 3 * time.Second
	// endTimeout is how long a worker has to send the run's last counts.
	endTimeout = 10 * time.Second
	// workerRestartTime is how long a run can be without a worker before that counts as a lack of exits.
	workerRestartTime = time.Minute
)

var (
	errFleetStopped = errors.New("the fleet has been stopped, or its process has died")
	errOldWorker    = errors.New(`the fleet is running an earlier release, which cannot tell whether a crawl is whole; ` +
		`run "egressfleet restart", or stop "up" and start it again`)
)

// attachment keeps a run's port with whichever worker serves the folder, and collects the traffic that they count.
type attachment struct {
	hello runlink.Hello
	port  *net.TCPListener
	// patience is how long the fleet may be stopped. A worker that its supervisor is restarting does not count.
	patience time.Duration
	out      io.Writer
	exits    *exitWatch

	ready     chan struct{} // closed once the run has an exit
	readyOnce sync.Once
	// overloadOnce keeps a crawl of many sites, or through several workers, from repeating its warning.
	overloadOnce sync.Once

	mu         sync.Mutex
	waitingFor string
	traffic    runlink.Traffic
	ledger     *runsummary.Ledger
	isInGap    bool               // from a gap in the ledger until the next link
	progress   v1.Run             // zero until the command starts
	links      []*runlink.RunSide // there are two while one worker replaces another
	windDown   runlink.WindDown
	holds      runlink.Holds
	warned     []string // see warnOnce
}

func (a *attachment) isReady() bool { return isClosed(a.ready) }

// keep returns nil when ctx is done and the last traffic has arrived. It fails if the gateway refuses the run, or the
// fleet stays stopped. Either way, it closes the port.
func (a *attachment) keep(ctx context.Context) error {
	defer a.port.Close()
	defer func() { a.count(&runlink.Traffic{Requests: unaccepted(a.port)}) }()
	var links sync.WaitGroup
	defer links.Wait()
	ctx, endLinks := context.WithCancel(ctx)
	defer endLinks()
	lastRunning := time.Now()
	lastLinked := time.Now()
	for {
		hello := a.hello
		hello.AwaitExit = !a.isReady()
		hello.Holds = a.listHolds()
		a.noteAbsence(time.Since(lastLinked))
		if link, err := runlink.Dial(ctx, fleetdir.RunsSocket, hello, a.port); err == nil {
			released := make(chan error, 1)
			links.Go(func() { a.follow(ctx, link, released) })
			if err := <-released; err != nil {
				return err
			}
			lastRunning = time.Now()
			lastLinked = time.Now()
		}
		// A supervisor goes on for good with a worker that cannot start.
		if time.Since(lastLinked) > workerRestartTime {
			a.exits.noteLack("the fleet's worker is not running, and state/log/worker.log says why")
		}
		if _, running := isRunning(); running {
			lastRunning = time.Now()
		}
		if err := sleep.For(ctx, redialDelay); err != nil {
			return nil
		}
		if time.Since(lastRunning) > a.patience {
			return errFleetStopped
		}
	}
}

// follow reads a link to its end. It sends one value to released, once the worker no longer accepts on the port: the
// worker's refusal, or nil.
func (a *attachment) follow(ctx context.Context, link *runlink.RunSide, released chan<- error) {
	defer link.Close()
	a.addLink(link)
	defer a.removeLink(link)
	var once sync.Once
	release := func(refusal error) { once.Do(func() { released <- refusal }) }
	defer release(nil)
	defer context.AfterFunc(ctx, func() {
		link.End()
		time.AfterFunc(endTimeout, link.Close)
	})()

	wasAttached := false // a worker that is stopping may close a link without having read it
	for m, ok := link.Receive(); ok; m, ok = link.Receive() {
		if m.Protocol < runlink.Protocol {
			release(errOldWorker)
			return
		}
		wasAttached = m.Kind != runlink.Refused
		switch m.Kind {
		case runlink.Waiting:
			a.noteWait(m)
		case runlink.Ready:
			for warning := range strings.Lines(m.Text) {
				_, _ = fmt.Fprintln(a.out, "warning: "+strings.TrimSpace(warning))
			}
			a.readyOnce.Do(func() { close(a.ready) })
		case runlink.Refused:
			release(errors.New(m.Text))
		case runlink.Counted:
			a.count(m.Traffic)
		case runlink.NoExit:
			a.exits.noteLack(m.Text)
		case runlink.Holding:
			a.addHolds(m.Holds)
		case runlink.Overloaded:
			a.overloadOnce.Do(func() { _, _ = fmt.Fprintln(a.out, "warning: "+m.Text) })
		case runlink.OfHistory:
			a.warnOnce(m.Text)
		case runlink.Released:
			release(nil)
		case runlink.Ended:
			return
		default:
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if wasAttached && a.isReady() {
		a.ledger.NoteGap()
		a.isInGap = true
	}
}

// noteAbsence takes the time for which no worker has accepted on the port. A client that is kept waiting can give up
// its request and keep the connection for the next, as Node and Chromium do. The next worker then sees nothing amiss.
func (a *attachment) noteAbsence(length time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if length > longestHandOver && a.isReady() && !a.isInGap && hasWaitingConnection(a.port) {
		a.ledger.NoteGap()
		a.isInGap = true
	}
}

func (a *attachment) addLink(link *runlink.RunSide) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.links = append(a.links, link)
	a.isInGap = false
	if a.windDown.IsInForce() {
		link.WindDown(a.windDown)
	}
	if a.progress != (v1.Run{}) {
		link.Report(a.progress)
	}
}

func (a *attachment) removeLink(link *runlink.RunSide) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.links = slices.DeleteFunc(a.links, func(other *runlink.RunSide) bool { return other == link })
}

func (a *attachment) addHolds(holds []runlink.Hold) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.holds.Add(holds...)
}

func (a *attachment) listHolds() []runlink.Hold {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.holds.List()
}

// beginWindDown tells the present and future workers that the command has been asked to end.
func (a *attachment) beginWindDown(w runlink.WindDown) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.windDown = w
	for _, link := range a.links {
		link.WindDown(w)
	}
}

func (a *attachment) warnOnce(warning string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Contains(a.warned, warning) {
		a.warned = append(a.warned, warning)
		_, _ = fmt.Fprintln(a.out, "warning: "+warning)
	}
}

func (a *attachment) noteWait(m runlink.Message) {
	_, _ = fmt.Fprintln(a.out, m.Text)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waitingFor = m.Text
	if m.Cause != "" {
		a.waitingFor += "\n" + m.Cause + "\n" +
			`To find out why, run "egressfleet doctor --create --keep", which keeps a failed instance and its log.`
	}
}

// lastWait returns what the gateway was last waiting for, or "".
func (a *attachment) lastWait() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.waitingFor
}

func (a *attachment) count(traffic *runlink.Traffic) {
	if traffic == nil {
		return
	}
	if traffic.ShowsWorkingExit() {
		a.exits.reset()
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	// A terminal's Ctrl-C can end the command, with its waiting requests, before the gateway has heard of that.
	if a.windDown.IsInForce() {
		traffic.ExcuseWaits()
	}
	a.traffic.Add(traffic)
	a.ledger.Add(traffic.Requests...)
}
