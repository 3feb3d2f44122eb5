package standalone

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/internal/fleet/fleeterr"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// stuckText is SQLite's error, which a server that is stuck keeps logging. A busy one logs it now and then.
// The cause is an old driver, which a Temporal CLI on PATH may have; see tools/temporal/go.mod.
const stuckText = "interrupted (9)"

var errTemporalDown = errors.New("Temporal is down, and \"up\" keeps trying to start it") //nolint:staticcheck // a name

// temporalService is the Temporal server of a folder, as a keeper.Service.
type temporalService struct {
	config       *folderRunner // with which current was started
	current      *child
	program      os.FileInfo // as it was then
	logSize      int64       // at the previous check
	hasResponded bool
	// unrecorded is the server of a new program, until it has proved to work.
	unrecorded *companion.Server
}

// startFirst returns when the run's first server responds.
func (s *temporalService) startFirst(ctx context.Context) error {
	s.program, _ = os.Stat(s.config.settings.programs.temporal)
	if err := s.noteVersion(ctx); err != nil {
		return err
	}
	err := s.config.startServer(ctx)
	s.current = s.config.server
	s.hasResponded = err == nil
	if _, exited := errors.AsType[*exitError](err); exited {
		return s.config.explainDamage(ctx, err)
	}
	return err
}

// noteVersion keeps the program's version for recordVersion. It fails if the program is too old for the database.
func (s *temporalService) noteVersion(ctx context.Context) error {
	server, err := s.config.serverOfProgram(ctx)
	if err == nil {
		s.unrecorded = &server
	}
	return err
}

// recordVersion keeps older servers from the database from now on.
func (s *temporalService) recordVersion() error {
	if s.unrecorded == nil {
		return nil
	}
	err := s.unrecorded.Record()
	if err == nil {
		s.unrecorded = nil
	}
	return err
}

func (s *temporalService) Start(ctx context.Context) error {
	if !s.config.state.Has(statedir.DatabaseFile) {
		return errDatabaseLost
	}
	path := s.config.settings.programs.temporal
	program, _ := os.Stat(path)
	if s.isOtherProgram(path) {
		if err := s.noteVersion(ctx); err != nil {
			return err
		}
	}
	next, err := s.config.spawnServer(ctx, successor, ignoreExit)
	if err != nil {
		return err
	}
	s.current = next
	s.program = program
	return nil
}

func (s *temporalService) Exited() <-chan struct{} { return s.current.done }

func (s *temporalService) ExitReason() string { return s.current.exitReason() }

func (s *temporalService) Kill() { s.current.kill() }

// Check reads both of the server's stores, because its health check answers without the database.
func (s *temporalService) Check(ctx context.Context) error {
	from := s.logSize
	s.logSize = logfile.Size(s.current.log)
	if logfile.Contains(s.current.log, from, stuckText) {
		return fmt.Errorf("it keeps logging %q", stuckText)
	}
	c, err := s.config.dialServer(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.WorkflowService().DescribeWorkflowExecution(ctx, &workflowservice.DescribeWorkflowExecutionRequest{
		Namespace: devNamespace, Execution: &common.WorkflowExecution{WorkflowId: "egressfleet-up-check"},
	})
	if err != nil && !fleeterr.HasType[*serviceerror.NotFound](err) {
		return err
	}
	_, err = c.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{PageSize: 1})
	if err == nil {
		_ = s.recordVersion() // a full disk does not make the server stuck; the next check tries again
	}
	return err
}

// differsFrom reports whether next has another port or another program.
func (s *temporalService) differsFrom(next *folderRunner) bool {
	return s.isOtherProgram(next.settings.programs.temporal) ||
		next.settings.temporal.port != s.config.settings.temporal.port
}

func (s *temporalService) isOtherProgram(path string) bool {
	program, err := os.Stat(path)
	return err != nil || !os.SameFile(program, s.program) || !program.ModTime().Equal(s.program.ModTime())
}

// tryOut starts the Temporal of r on an empty database. An installation has usually overwritten the running program, so
// once that has been stopped, there is no way back.
func (r *folderRunner) tryOut(ctx context.Context) error {
	dir, err := os.MkdirTemp(r.state.Root(), "trial-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	ctx, cancel := withStepTimeout(ctx, startTimeout)
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	trial := &runner{state: statedir.At(dir), keys: r.keys, abort: abort}
	trial.settings.programs = r.settings.programs
	if err := pickFreePort(ctx, &trial.settings.temporal); err != nil {
		return err
	}
	err = trial.startServer(ctx)
	if trial.server != nil {
		trial.server.kill()
	}
	if exit, ok := errors.AsType[*exitError](err); ok {
		return fmt.Errorf("%s does not start (%s):\n%s", r.settings.programs.temporal, exit.status, exit.tail)
	}
	return err
}

// replace stops the server, because only one can use the database, and starts that of next. If that fails, it goes back
// to the previous settings.
func (s *temporalService) replace(ctx context.Context, next *folderRunner) error {
	if !next.state.Has(statedir.DatabaseFile) {
		return errors.New("the database is gone, so the running Temporal cannot be replaced")
	}
	if s.isOtherProgram(next.settings.programs.temporal) {
		if err := next.tryOut(ctx); err != nil {
			return err
		}
	}
	previous := s.config
	err := s.restartWith(ctx, next)
	if err == nil || ctx.Err() != nil {
		return err
	}
	if backErr := s.restartWith(ctx, previous); backErr != nil {
		return fmt.Errorf("%w: %w", errTemporalDown, err)
	}
	return err
}

func (s *temporalService) restartWith(ctx context.Context, next *folderRunner) error {
	s.current.stop(context.WithoutCancel(ctx), serverGrace)
	s.config = next
	if err := s.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := withStepTimeout(ctx, startTimeout)
	defer cancel()
	ctx, stop := s.current.whileRunning(ctx)
	defer stop()
	return poll(ctx, s.Check)
}
