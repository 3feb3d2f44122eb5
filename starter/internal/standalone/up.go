package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/disk"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// folderRunner runs the fleet of a folder.
type folderRunner struct {
	*runner
	folder  folderConfig
	entries []manifest.Entry
	// existing lists the instances that a new database does not know.
	existing []resource
}

// Up runs the fleet folder in the working directory until ctx is done or a child exits, and then
// reports the instances that remain. Cancellation after startup is not an error.
func Up(ctx context.Context, out io.Writer) error {
	return withDiskSpace(folder.StateDir, func() error { return runFolder(ctx, out) })
}

func runFolder(ctx context.Context, out io.Writer) error {
	defer catchSIGPIPE()()
	state, err := statedir.OpenFolder()
	if err != nil {
		return err
	}
	defer state.Close()
	runCtx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	r := &folderRunner{runner: &runner{out: out, state: state, abort: abort}}
	if err := r.prepare(ctx); err != nil {
		return err
	}
	withdraw, err := folder.Running{
		PID: os.Getpid(), Temporal: r.settings.temporal.address(), API: localURL(r.folder.API.Listen, r.folder.API.TLS),
		CodecKeys: r.folder.Codec.Keys, CodecCurrent: r.folder.Codec.Current,
	}.Publish()
	if err != nil {
		return err
	}
	defer withdraw()
	defer r.watchDisk(ctx, disk.Check)()
	stopRecording := r.recordChanges(r.folder.ProvidersFile, func() error { return r.folder.record(state) })
	err = r.result(ctx, runCtx, r.run(runCtx))
	abort(nil)
	r.down(ctx)
	stopRecording()
	r.reportInstances(ctx)
	return err
}

// prepare reads the folder and reports what would keep the fleet from starting.
func (r *folderRunner) prepare(ctx context.Context) (err error) {
	if r.folder, err = loadFolder(os.Environ()); err != nil {
		return err
	}
	if err := folder.CheckEdited(r.folder.ProvidersFile); err != nil {
		return err
	}
	if r.settings, err = r.folder.settings(os.Getenv); err != nil {
		return err
	}
	var errs [2]error
	r.entries, errs[0] = r.folder.manifest()
	r.keys, errs[1] = codec.Open(codec.Options{Dir: r.folder.Codec.Keys, Current: r.folder.Codec.Current})
	if err := errors.Join(errs[0], errs[1], r.settings.checkFree(ctx), r.settings.findPrograms(ctx, r.state)); err != nil {
		return err
	}
	// A new database would create a second set of instances beside those of a lost one.
	if !r.state.Has(statedir.DatabaseFile) || !r.state.Has(statedir.AppliedFile) {
		r.logf("checking the providers …")
		if r.existing, err = r.folder.inventory(ctx); err != nil {
			return fmt.Errorf("%w\nnothing was started; check %s and the credentials", err, r.folder.ProvidersFile)
		}
	}
	return r.folder.record(r.state)
}

// run starts the fleet and reports on it until ctx is done.
func (r *folderRunner) run(ctx context.Context) error {
	if err := r.runSteps(ctx, []step{
		{"starting Temporal", 2 * time.Minute, r.startServer},
		{"starting the worker", 2 * time.Minute, r.startFolderWorker},
		{"applying " + folder.PoolFile, time.Minute, r.apply},
	}); err != nil {
		return err
	}
	_, _ = io.WriteString(r.out, r.banner())
	return r.withFleet(ctx, func(client *fleet.Client) error {
		var watch sync.WaitGroup
		watch.Go(func() { r.watchFirewalls(ctx, client) })
		if r.followPools(ctx, client) {
			r.logf("%s", readyLine)
		}
		watch.Wait()
		return nil
	})
}

func (r *folderRunner) startFolderWorker(ctx context.Context) error {
	environ := r.folder.environ
	if r.folder.Temporal.UI == "" {
		environ = append(slices.Clone(environ), config.EnvPrefix+"TEMPORAL_UI=http://"+r.settings.ui.address())
	}
	if err := r.spawnWorker(folder.SettingsFile, environ, r.abort); err != nil {
		return err
	}
	return poll(ctx, apiClient{base: localURL(r.folder.Metrics, config.TLS{})}.ready) // the API may use TLS
}

// apply applies the Pool file, unless instances have to be adopted first.
func (r *folderRunner) apply(ctx context.Context) error {
	return r.withFleet(ctx, func(client *fleet.Client) error {
		unknown, err := unknownResources(ctx, client, r.existing)
		if err != nil {
			return err
		}
		if len(unknown) == 0 {
			return r.applyManifest(ctx, client, r.entries, keepEdits)
		}
		r.logf("  not applied, because the database does not know these instances of %s:\n%s"+
			"  If another copy of this folder runs them, press Ctrl-C now. If the state was lost, take them back with\n"+
			"  \"%s adopt --yes\" and then \"%[3]s apply -f %s\", or delete them with \"%[3]s down\".",
			r.folder.Installation, resourceTable(unknown), r.settings.command, folder.PoolFile)
		return nil
	})
}

// unknownResources returns the resources whose owner the database has no record of.
func unknownResources(ctx context.Context, db proxyDatabase, resources []resource) (unknown []resource, _ error) {
	for _, res := range resources {
		if _, _, named := v1.NamesOf(res.Owner); !named || res.UID == "" {
			continue // cannot be adopted
		}
		owner, err := db.Owner(ctx, res.Owner, res.UID)
		if err != nil {
			return nil, err
		}
		if !owner.Ended && owner.UID != res.UID {
			unknown = append(unknown, res)
		}
	}
	return unknown, nil
}

// reportInstances runs after the worker has stopped, so the list is final. Ctrl-C cuts it short.
func (r *folderRunner) reportInstances(ctx context.Context) {
	ctx, stop := signal.NotifyContext(context.WithoutCancel(ctx), os.Interrupt, syscall.SIGTERM)
	defer stop()
	resources, err := r.folder.inventory(ctx)
	_, _ = io.WriteString(r.out, leftMessage(r.settings.command, resources, err))
}
