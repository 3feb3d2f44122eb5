package up

import (
	"context"
	"errors"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/base/shellquote"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/plancost"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Start starts the processes, and applies the Pool file. It returns the objects of that file that exist, which need
// not be ready yet. The fleet is then supervised until ctx is done or Stop is called.
func (f *Fleet) Start(ctx context.Context) ([]manifest.Entry, error) {
	ctx, cancel := context.WithCancel(ctx)
	f.stopTasks = cancel
	auditor := f.newAuditor()
	allKnown, err := f.startProcesses(ctx, auditor)
	if err != nil {
		return nil, supervisor.Explain(ctx, err)
	}
	mayApply := f.found.hasFleet || allKnown
	if !mayApply && f.beforeRun == statedir.HadInstances {
		return nil, f.found.unaccountedError()
	}
	f.announceFaultsAtStart(ctx)
	f.tasks.Go(func() { f.processes.Keep(ctx) })
	f.tasks.Go(func() { f.watchState(ctx) })
	f.tasks.Go(func() { auditor.Run(ctx) })
	f.tasks.Go(func() { f.announce(ctx, auditor) })
	f.tasks.Go(func() { f.notifier.Run(ctx) })
	f.tasks.Go(func() { auditor.DeleteTrials(ctx, func() string { return f.current.Load().folder.ProvidersFile }) })

	var applied []manifest.Entry
	if mayApply {
		if len(f.found.entries) > 0 {
			f.logf("applying %s …", folder.PoolFile)
		}
		applied, err = f.applyPoolFile(ctx)
		if err != nil && ctx.Err() == nil {
			f.logf("warning: not applied: %v\n  The rest of the fleet runs. Fix the cause, and run %s.",
				err, shellquote.Advice("apply", "-f", folder.PoolFile))
		}
	} else {
		f.logf("%s is not applied, because that could create a second set of instances", folder.PoolFile)
	}
	if ctx.Err() != nil {
		return nil, supervisor.Explain(ctx, ctx.Err())
	}
	f.poolFile.begin(f.state, f.found.entries, !mayApply)
	if f.control != nil {
		f.tasks.Go(func() { control.Serve(ctx, f.control, f.restart) })
	}
	// The last results describe the previous start. Since then, this machine's address may have changed, and instances
	// may have gone, as those of the provider local do at a reboot.
	f.tasks.Go(func() { f.trigger(ctx, schedules.ProviderCheck()) })
	if f.found.hasFleet {
		f.tasks.Go(func() { f.trigger(ctx, schedules.DriftSweep()) })
	}
	return applied, nil
}

// startProcesses fails if either process exits. allKnown is the result of the auditor's first comparison.
func (f *Fleet) startProcesses(ctx context.Context, auditor *audit.Auditor) (allKnown bool, _ error) {
	if err := f.processes.PrepareDatabase(ctx); err != nil {
		return false, err
	}
	step := wait.Step{Name: "starting Temporal", Timeout: child.StartTimeout, Do: f.startTemporal}
	if err := step.Run(ctx, f.logf); err != nil {
		return false, err
	}
	f.tasks.Go(func() {
		control.ServeProblems(ctx, func(ctx context.Context) supervision.Findings {
			return supervision.Findings{Problems: f.problems(ctx, auditor), Spared: auditor.Spared()}
		})
	})
	whileTemporalRuns, stop := f.processes.Watch(ctx)
	defer stop()
	allKnown = auditor.Start(whileTemporalRuns, f.found.existing)
	step = wait.Step{Name: "starting the worker", Timeout: child.StartTimeout, Do: f.processes.StartWorker}
	return allKnown, step.Run(ctx, f.logf)
}

func (f *Fleet) startTemporal(ctx context.Context) error {
	err := f.processes.StartTemporal(ctx)
	if _, exited := errors.AsType[*child.ExitError](err); exited {
		return f.current.Load().temporal.ExplainDamage(ctx, err)
	}
	return err
}

func (f *Fleet) applyPoolFile(ctx context.Context) (applied []manifest.Entry, _ error) {
	server := f.current.Load().temporal
	dialCtx, cancel := wait.WithTimeout(ctx, apply.Timeout)
	defer cancel()
	if err := server.Await(dialCtx); err != nil {
		return nil, err
	}
	var changes []plancost.Change
	opts := apply.Options{
		State: f.state, Edits: apply.KeepEdits, Logf: f.logf,
		Applied: func(before, after manifest.Entry) {
			changes = append(changes, plancost.Change{Before: before, After: after})
		},
	}
	err := server.WithFleet(dialCtx, func(client *fleet.Client) (err error) {
		applied, err = apply.Manifest(ctx, client, f.found.entries, opts)
		known, _ := plancost.OfFolder(ctx, f.types, f.current.Load().folder, changes) // the worker reports a fault
		for _, line := range known.Describe(ctx, client, changes) {
			f.logf("%s", line)
		}
		return err
	})
	return applied, err
}

// trigger runs a scheduled workflow now. It ignores a failure, because the schedule runs the workflow later.
func (f *Fleet) trigger(ctx context.Context, s schedules.Schedule) {
	s.ID += schedules.StartSuffix
	_ = f.current.Load().temporal.WithFleet(ctx, func(client *fleet.Client) error {
		return client.RunSweep(ctx, s, struct{}{}, new(struct{}))
	})
}
