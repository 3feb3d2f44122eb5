package supervisor

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// workerOptions describes a worker to start.
type workerOptions struct {
	config    Config
	sockets   sockets.Set
	start     supervision.Start // spawn adds what follows from config and sockets
	startsLog bool              // it is the first worker of the run
}

// workerProcess is a worker, and what it has told its supervisor.
type workerProcess struct {
	*child.Process
	link *supervision.Link

	// Each of these is closed by its message.
	prepared, released, ready chan struct{}
	heardAll                  chan struct{} // closed when the link has ended
	exitsChecked              chan string

	listed     atomic.Bool
	edited     atomic.Pointer[[]byte] // never nil
	waitingFor atomic.Pointer[string] // never nil
	failure    string                 // valid after heardAll
	faults     []v1.FleetProblem      // valid after ready
}

// spawn starts a worker that uses this run's Temporal server.
func (s *workerService) spawn(opts workerOptions) (*workerProcess, error) {
	link, workerEnd, err := supervision.Pair()
	if err != nil {
		return nil, err
	}
	defer workerEnd.Close()

	worker := opts.config.Worker
	opts.start.Settings = worker.Settings
	opts.start.Failed = worker.Failed
	opts.start.ProblemsSocket = worker.ProblemsSocket
	opts.start.RunsSocket = worker.RunsSocket
	opts.start.MemoryFile = worker.MemoryFile
	if s.state.Has(statedir.ProviderFlagsDir) {
		opts.start.ProviderFlagsDir = s.state.ProviderFlags().Dir
	}
	noteSettings := func(text []byte) { s.grace.note(s.state, worker, text) }
	noteSettings(worker.Settings)

	files := []*os.File{workerEnd}
	for addr, socket := range opts.sockets {
		opts.start.Sockets = append(opts.start.Sockets, addr.Address())
		files = append(files, socket)
	}
	if lock := s.state.FolderLock(); lock != nil {
		opts.start.Lock = true
		files = append(files, lock)
	}

	c, err := child.Start(child.Program{
		Name:         "the worker",
		Path:         worker.Program,
		Args:         []string{"--config", worker.SettingsFile},
		Log:          s.state.Path(statedir.LogDir, statedir.WorkerLog),
		ContinuesLog: !opts.startsLog,
		Files:        files,
		Shielded:     worker.Shielded,
		Env: append(slices.Clone(worker.Environ),
			"TEMPORAL_ADDRESS="+opts.config.Temporal.Address(), "TEMPORAL_NAMESPACE="+temporal.Namespace,
			"TEMPORAL_CONFIG_FILE="+os.DevNull, supervision.Variable+"=1"),
	})
	if err != nil {
		link.Close()
		return nil, err
	}

	w := &workerProcess{
		Process: c, link: link, prepared: make(chan struct{}), released: make(chan struct{}),
		ready: make(chan struct{}), heardAll: make(chan struct{}), exitsChecked: make(chan string, 1),
	}
	w.edited.Store(&opts.start.Settings)
	if opts.start.Edited != nil {
		w.edited.Store(&opts.start.Edited)
	}
	w.waitingFor.Store(new("its own startup"))

	go func() {
		link.SendStart(opts.start)
		w.listen(func(notice string) { s.logf("%s", notice) }, noteSettings, s.reports)
	}()
	return w, nil
}

func (w *workerProcess) listen(show func(notice string), noteSettings func([]byte), reports chan<- supervision.Report) {
	defer close(w.heardAll)
	defer w.link.Close()
	prepared := sync.OnceFunc(func() { close(w.prepared) })
	released := sync.OnceFunc(func() { close(w.released) })
	ready := sync.OnceFunc(func() { close(w.ready) })

	for m, ok := w.link.Receive(); ok; m, ok = w.link.Receive() {
		switch m.Kind {
		case supervision.Waiting:
			w.waitingFor.Store(new(m.Text))
		case supervision.Prepared:
			prepared()
		case supervision.Released:
			released()
		case supervision.Ready:
			ready()
		case supervision.Listed:
			w.listed.Store(true)
		case supervision.Edited:
			w.edited.Store(new(m.Settings))
			noteSettings(m.Settings)
		case supervision.Notice:
			show(m.Text)
		case supervision.Status:
			select {
			case reports <- m.Report:
			default: // nothing reads them
			}
		case supervision.CheckExits:
			w.exitsChecked <- m.Text
		case supervision.Faults:
			w.faults = m.Report.Problems
		case supervision.Failed:
			w.failure = m.Text
		default:
		}
	}
}

// await returns when event is closed. If the worker exits first, the error says why.
func (w *workerProcess) await(ctx context.Context, event <-chan struct{}) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-w.Done():
	}
	if failure := w.lastWords(); failure != "" {
		return errors.New(failure)
	}
	return w.ExitError()
}

// lastWords returns the reason that a worker has given for its exit, if any.
func (w *workerProcess) lastWords() string {
	const patience = time.Second // a wrapper script may have left a process that keeps the link open
	select {
	case <-w.heardAll:
		return w.failure
	case <-time.After(patience):
		return ""
	}
}
