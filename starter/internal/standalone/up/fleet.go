package up

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/notify"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Fleet is one run of a folder.
type Fleet struct {
	types     providertype.Table
	out       io.Writer
	state     *statedir.Dir
	record    *recorder.Folder
	found     findings
	processes *supervisor.Supervisor
	control   net.Listener // nil if the file system has no sockets
	poolFile  poolFileWatch
	owner     owner
	beforeRun statedir.BeforeRun // empty unless "egressfleet run" has started the fleet

	// A restart changes these. Restarts do not overlap each other, the start or the end of the run.
	current   atomic.Pointer[snapshot]
	recorders map[string]func() // their stop functions, by providers file

	publishing sync.Mutex
	withdraw   func()

	hasLostDatabase  atomic.Bool // stays set, because a file that takes its place is not the one that is open
	providersChanged chan struct{}
	notifier         *notify.Notifier
	printed          notify.Tracker

	tasks     sync.WaitGroup // run from Start to Stop
	stopTasks func()
}

// findings is what open has found, before any process ran.
type findings struct {
	hasFleet bool             // something has been applied to the database
	entries  []manifest.Entry // of the Pool file
	existing inventory.Listing
}

// owner says who has started a fleet.
type owner int

const (
	ownedByUser owner = iota
	ownedByRuns
)

// open locks the folder, reports what would keep its fleet from starting, and opens its ports. Unless it fails, the
// caller must call Stop and then Close. The run's progress and warnings go to out.
func open(ctx context.Context, cfg settings.Folder, types providertype.Table, out io.Writer, by owner) (*Fleet, error) {
	state, err := statedir.OpenFolder()
	if err != nil {
		return nil, err
	}
	f := newFleet(state, types, out)
	f.owner = by
	err = f.prepare(ctx, cfg)
	if err == nil {
		err = f.recordOwner() // before any other command can find the fleet
	}
	if err == nil {
		err = f.listen(ctx)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

func newFleet(state *statedir.Dir, types providertype.Table, out io.Writer) *Fleet {
	return &Fleet{
		types:     types,
		out:       out,
		state:     state,
		record:    recorder.NewFolder(state, types),
		recorders: map[string]func(){},
		withdraw:  func() {},
		stopTasks: func() {},

		providersChanged: make(chan struct{}, 1),
		notifier:         notify.New(),
	}
}

// prepare reads the folder's other files, and lists and records its backends.
func (f *Fleet) prepare(ctx context.Context, cfg settings.Folder) error {
	ports, err := readPorts(cfg)
	if err != nil {
		return err
	}
	f.awaitLastRun(ctx, cfg, ports)
	if f.owner == ownedByRuns {
		moved, err := ports.FindFreePorts(ctx)
		if err != nil {
			return err
		}
		cfg = cfg.WithPorts(moved)
		if ports, err = readPorts(cfg); err != nil {
			return err
		}
	}

	hasFleet := f.state.HasFleet()
	entries, poolErr := settings.LoadPoolFile()
	first, err := firstSnapshot(ctx, f.state, cfg, ports)
	if !hasFleet { // an existing fleet starts despite a faulty Pool file, so that its proxies stay in use
		err = errors.Join(poolErr, err)
	}
	if err != nil {
		return err
	}

	// The commands of runs need their fleet to finish after a SIGTERM. The worker is shielded along with Temporal.
	first.temporal.Shielded = f.owner == ownedByRuns

	// A clone lacks the cloud's credentials too, so its listing would fail first, with less useful advice.
	found := findings{hasFleet: hasFleet, entries: entries}
	if err := f.checkSecrets(cfg, found); err != nil {
		return err
	}
	found.existing, err = f.listExisting(ctx, cfg, found)
	if err != nil {
		return err
	}
	f.found = found
	if f.decidesOwnership() && f.found.hasInstances() && !f.state.Has(statedir.DatabaseFile) {
		return f.found.unaccountedError()
	}

	// A run is unattended. If it created instances from the last good files, it would ignore the owner's edit, such as a
	// lower maxInstances, every night. So it fails on a faulty file, and its worker gets no last good versions either.
	if f.owner == ownedByRuns && f.wouldCreateInstances() {
		if err := errors.Join(cfg.Fault, poolErr); err != nil {
			return err
		}
		first.folder.Memory = nil
	}
	if f.decidesOwnership() && !f.found.hasInstances() && !cfg.Gateway.HasList() {
		if err := f.found.checkCeilings(cfg.ProvidersFile); err != nil {
			return err
		}
	}

	if err := f.state.CarryUsage(cfg.Gateway.StateDir); err != nil {
		return err
	}
	f.current.Store(first)
	return f.record.Update(cfg)
}

// awaitLastRun waits while a port is busy and a process of a killed run has yet to exit. Such a worker has lost its
// Temporal, and can take a minute to give up on its tasks. A port that stays busy is reported later.
func (f *Fleet) awaitLastRun(ctx context.Context, cfg settings.Folder, ports settings.Ports) {
	isInTheWay := func() bool {
		hasWorker := logfile.HasWriter(f.state.Path(statedir.LogDir, statedir.WorkerLog))
		hasTemporal := logfile.HasWriter(f.state.Path(statedir.LogDir, statedir.ServerLog))
		return (hasWorker || hasTemporal) && ports.CheckFree(ctx) != nil
	}
	if isInTheWay() {
		f.logf("waiting for the processes of the last run to exit …")
		wait.While(ctx, supervisor.WorkerStopTimeout(f.state, cfg.Gateway.ShutdownGrace), isInTheWay)
	}
}

// listen opens the fleet's ports, and tells other commands how to reach it.
func (f *Fleet) listen(ctx context.Context) (err error) {
	first := f.current.Load()
	f.processes, err = supervisor.Open(ctx, first.supervisorConfig(), f.logf)
	if err != nil {
		return err
	}
	for _, line := range first.folder.Moved.Describe() {
		f.logf("%s", line)
	}
	f.control, err = control.Listen(ctx)
	if err != nil {
		f.logf(`warning: "egressfleet restart" will not work: %v`, err)
	}
	f.followProviders(first.folder)
	if err := f.publish(); err != nil {
		f.Stop(ctx)
		return err
	}
	return nil
}

// publish tells other commands how to reach the fleet with its current settings.
func (f *Fleet) publish() error {
	f.publishing.Lock()
	defer f.publishing.Unlock()
	f.withdraw()
	withdraw, err := f.current.Load().running().Publish()
	if err == nil {
		f.withdraw = withdraw
	}
	return err
}

// followProviders records each version of cfg's providers file until the end of the run.
func (f *Fleet) followProviders(cfg settings.Folder) {
	path := cfg.ProvidersFile
	if f.recorders[path] == nil {
		f.recorders[path] = recorder.Follow(path, func() error { return f.recordProviders(cfg) }, f.logf)
	}
}

// recordProviders also has the instances compared with the database if a backend has been added, renamed or removed.
func (f *Fleet) recordProviders(cfg settings.Folder) error {
	before := f.record.Backends()
	if err := f.record.Update(cfg); err != nil {
		return err
	}
	isSame := func(a, b statedir.Backend) bool {
		return a.Name == b.Name && a.Location == b.Location && a.Current == b.Current
	}
	if !slices.EqualFunc(before, f.record.Backends(), isSame) {
		select {
		case f.providersChanged <- struct{}{}:
		default:
		}
	}
	return nil
}

// Stop stops every process, and kills those that are left when killCtx is done. It must not overlap Start.
func (f *Fleet) Stop(killCtx context.Context) {
	f.stopTasks()
	f.tasks.Wait()
	if f.control != nil {
		_ = f.control.Close()
	}
	f.processes.Stop(killCtx)
	for _, stop := range f.recorders {
		stop()
	}
}

// Close unlocks the folder.
func (f *Fleet) Close() {
	f.withdraw()
	f.state.Close()
}

func (f *Fleet) logf(format string, args ...any) {
	_, _ = fmt.Fprintf(f.out, format+"\n", args...)
}
