package up

import (
	"context"
	"errors"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/audit"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/plancost"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/supervisor"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
)

// Start starts the processes, and applies the Pool file. It returns the Pools of that file that exist, which need not
// be ready yet. The fleet is then supervised until ctx is done or Stop is called.
func (f *Fleet) Start(ctx context.Context) ([]v1.Pool, error) {
	ctx, cancel := context.WithCancel(ctx)
	f.stopTasks = cancel
	auditor := f.newAuditor()
	allKnown, err := f.startProcesses(ctx, auditor)
	if err != nil {
		return nil, supervisor.Explain(ctx, err)
	}
	f.tasks.Go(func() { f.processes.Keep(ctx) })
	f.tasks.Go(func() { f.watchState(ctx) })
	f.tasks.Go(func() { auditor.Run(ctx) })
	f.tasks.Go(func() { f.announce(ctx, auditor) })
	f.tasks.Go(func() { f.notifier.Run(ctx) })
	f.tasks.Go(func() { auditor.DeleteTrials(ctx, func() string { return f.current.Load().folder.ProvidersFile }) })

	var applied []manifest.Entry
	mayApply := f.found.hasFleet || allKnown
	if mayApply {
		if len(f.found.entries) > 0 {
			f.logf("applying %s …", folder.PoolFile)
		}
		applied, err = f.applyPoolFile(ctx)
		if err != nil && ctx.Err() == nil {
			f.warnNotApplied(err)
		}
	} else {
		f.logf("%s is not applied, because that could create a second set of instances", folder.PoolFile)
	}
	if ctx.Err() != nil {
		return nil, supervisor.Explain(ctx, ctx.Err())
	}
	f.poolFile.begin(f.state, f.found.entries, !mayApply)
	f.tasks.Go(func() { // so that an edit is seen to be applied before another command changes its object
		timing.Every(ctx, poolFileInterval, func() { f.poolFile.problems(ctx, f.current.Load().temporal) })
	})
	if f.control != nil {
		f.tasks.Go(func() { control.Serve(ctx, f.control, f.restart) })
	}
	_, pools := manifest.Split(applied)
	return pools, nil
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
		control.ServeProblems(ctx, func(ctx context.Context) []v1.FleetProblem { return f.problems(ctx, auditor) })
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

func (f *Fleet) warnNotApplied(err error) {
	f.logf("warning: not applied: %v\n  The rest of the fleet runs. Fix the cause, and run \"%s apply -f %s\".",
		err, f.command, folder.PoolFile)
}
