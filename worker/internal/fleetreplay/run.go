package fleetreplay

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"go.temporal.io/api/history/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/worker/internal/temporalconn"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// concurrency is the number of histories in memory. It hides the round trips to a distant Temporal.
	concurrency = 4
	// historyTimeout bounds the reading of one history, including the SDK's retries.
	historyTimeout = 30 * time.Second
)

// openWorkflows selects the workflows that a worker would have to continue.
//
// A Temporal namespace has at most one installation, and other applications in it have other task queues. The query
// names no workflow types, so that it also finds one that this build does not know.
var openWorkflows = visibility.OnQueue(proxy.TaskQueue) + " AND " + visibility.NotClosed

// ErrIncompatible is in the error of Run if this build cannot continue some workflow. Any other error means that Run
// could not tell.
var ErrIncompatible = errors.New("this build cannot take over the fleet")

var (
	errInterrupted = errors.New("interrupted")
	errNoWorkflow  = errors.New("found no open workflow, so nothing was checked; give this command the Temporal " +
		"address and namespace of the running workers, as with TEMPORAL_ADDRESS and TEMPORAL_NAMESPACE")
)

// Options are the dependencies of Run.
type Options struct {
	Temporal     client.Client
	Installation string
	Keys         *codec.Ring
	// Register registers the workflows of this build.
	Register func(worker.WorkflowRegistry)

	Out      io.Writer // gets the findings
	Progress io.Writer // gets the progress and warnings
}

// A verdict is what has become of one listed workflow.
type verdict int

const (
	replays verdict = iota
	closedMeanwhile
	doesNotReplay
	unreadable // this history, but perhaps not the next one
	temporalIsDown
)

type finding struct {
	id      string
	verdict verdict
	reason  error

	// These are set if it replays. A failed task is no reason to refuse a build, which may be the one that fixes it.
	workflowType  string
	hasFailedTask bool
}

// Run replays every open workflow of the installation, and returns nil if all of them replay.
func Run(ctx context.Context, o Options) error {
	ids, err := listOpen(ctx, o.Temporal)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return fmt.Errorf("listing the workflows: %w", err)
	}
	if len(ids) == 0 {
		return errNoWorkflow
	}
	if err := o.checkInstallation(ids); err != nil {
		return err
	}

	r := newReport(o.Out, newProgress(o.Progress, len(ids), openWorkflow))
	stoppedBy := checkAll(ctx, ids, r, o.check)
	return r.conclude(stoppedBy)
}

// listOpen returns sorted workflow IDs. A workflow that continues as new can be listed twice.
func listOpen(ctx context.Context, temporal client.Client) ([]string, error) {
	ids := map[string]bool{}
	for info, err := range visibility.NewReader(temporal).Scan(ctx, openWorkflows) {
		if err != nil {
			return nil, err
		}
		ids[info.GetExecution().GetWorkflowId()] = true
	}
	return slices.Sorted(maps.Keys(ids)), nil
}

// checkInstallation fails if the workflows are those of another installation, whose result would mislead.
func (o Options) checkInstallation(ids []string) error {
	record := installation.WorkflowID(o.Installation)
	if slices.Contains(ids, record) {
		return nil
	}
	for _, id := range ids {
		if other, err := installation.NameOf(id); err == nil {
			return fmt.Errorf("installation: %q: this Temporal namespace belongs to installation %q, so nothing was "+
				"checked; correct the installation, or Temporal's address or namespace", o.Installation, other)
		}
	}
	// A worker would take over these workflows too.
	_, _ = fmt.Fprintf(o.Progress, "warning: the workflow %s is not open, so this may be another fleet\n", record)
	return nil
}

// checkAll adds a finding for each workflow to r, or returns why it has stopped early. It does not then wait for the
// replays that are under way, because nothing can interrupt a workflow's code.
func checkAll(ctx context.Context, ids []string, r *report, check func(context.Context, string) finding) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	queue := make(chan string, len(ids))
	for _, id := range ids {
		queue <- id
	}
	close(queue)
	findings := make(chan finding)
	for range concurrency {
		go func() {
			for id := range queue {
				select {
				case findings <- check(ctx, id):
				case <-ctx.Done():
					return
				}
			}
		}()
	}

	ticks := time.NewTicker(r.progress.interval())
	defer ticks.Stop()
	r.showProgress()
	for r.finished < len(ids) {
		select {
		case <-ctx.Done():
			return errInterrupted
		case <-ticks.C:
			r.showProgress()
		case f := <-findings:
			if ctx.Err() != nil {
				return errInterrupted // which may be the finding's reason
			}
			if f.verdict == temporalIsDown { // each further workflow would wait as long
				return fmt.Errorf("temporal has stopped answering: %w", f.reason)
			}
			r.add(f)
		}
	}
	return nil
}

// check reads and replays one workflow.
func (o Options) check(ctx context.Context, id string) finding {
	readCtx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	events, err := readHistory(readCtx, o.Temporal, id)
	switch {
	case temporalerr.HasType[*serviceerror.NotFound](err), slices.ContainsFunc(events, closesRun):
		return finding{id: id, verdict: closedMeanwhile}
	case temporalconn.IsTemporary(err):
		return finding{id: id, verdict: temporalIsDown, reason: err}
	case err != nil:
		return finding{id: id, verdict: unreadable, reason: err}
	case len(events) == 0:
		return finding{id: id, verdict: unreadable, reason: errors.New("its history is empty")}
	}
	return o.checkEvents(ctx, id, events)
}

// checkEvents replays a history that is not empty.
func (o Options) checkEvents(ctx context.Context, id string, events []*history.HistoryEvent) finding {
	workflowType := events[0].GetWorkflowExecutionStartedEventAttributes().GetWorkflowType().GetName()
	hasRun := len(completedPart(events)) > 0
	if !hasRun && !o.registers(workflowType) {
		return finding{id: id, verdict: unreadable, reason: fmt.Errorf("no worker has run it, and this build has no "+
			"workflow type %q; if it was started by mistake, terminate it", workflowType)}
	}

	if err := checkReadable(ctx, o.Keys, events); err != nil {
		return finding{id: id, verdict: unreadable, reason: err}
	}
	if err := o.replay(id, events); err != nil {
		return finding{id: id, verdict: doesNotReplay, reason: err}
	}
	return finding{id: id, verdict: replays, workflowType: workflowType, hasFailedTask: hasFailedTask(events)}
}

// registers reports whether this build has a workflow type.
func (o Options) registers(workflowType string) bool {
	var types typeList
	o.Register(&types)
	return slices.Contains(types.names, workflowType)
}

// typeList is a registry that only collects the names of workflow types.
type typeList struct {
	worker.WorkflowRegistry
	names []string
}

// RegisterWorkflowWithOptions implements worker.WorkflowRegistry.
func (l *typeList) RegisterWorkflowWithOptions(_ any, options workflow.RegisterOptions) {
	l.names = append(l.names, options.Name)
}
