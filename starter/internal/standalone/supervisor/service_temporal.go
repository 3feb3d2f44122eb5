package supervisor

import (
	"context"
	"errors"
	"fmt"
	"os"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// errDatabaseLost keeps Temporal from starting on an empty database during a run. The gateway would believe that the
// fleet is empty, whereas without Temporal it goes on using the proxies that it knows.
var errDatabaseLost = errors.New("its database is gone; the gateway goes on with the proxies that it knows; " +
	"stop this run, and then restore a backup or start again and follow the advice")

// ErrTemporalDown means that Replace has stopped Temporal, and could start neither the new server nor the old one.
var ErrTemporalDown = errors.New("Temporal is down, and \"up\" keeps trying to start it") //nolint:staticcheck // a name

// temporalService is the Temporal server of a run, as a keeper's service.
type temporalService struct {
	logf         func(format string, args ...any)
	server       temporal.Server // with which current was started
	current      *child.Process
	program      os.FileInfo // for which the database has been prepared
	hasResponded bool
	// unrecorded is the server of a new program, until it has proved to work.
	unrecorded *companion.Server
}

// startFirst returns when the run's first server responds.
func (s *temporalService) startFirst(ctx context.Context) error {
	process, err := s.server.Start(ctx)
	s.current = process
	s.hasResponded = err == nil
	return err
}

// recordVersion notes that the fleet has run on the current server.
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
	if !s.server.State.Has(statedir.DatabaseFile) {
		return errDatabaseLost
	}
	if s.isOtherProgram(s.server.Program) {
		if err := s.prepareDatabase(ctx); err != nil {
			return err
		}
	}
	next, err := s.server.StartAgain(ctx)
	if err != nil {
		return err
	}
	s.current = next
	return nil
}

func (s *temporalService) Exited() <-chan struct{} { return s.current.Done() }

func (s *temporalService) ExitReason() string { return s.current.ExitReason() }

func (s *temporalService) Kill() { s.current.Kill() }

// Check reads both of the server's stores, because its health check answers without the database.
func (s *temporalService) Check(ctx context.Context) error {
	c, err := s.server.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.WorkflowService().DescribeWorkflowExecution(ctx, &workflowservice.DescribeWorkflowExecutionRequest{
		Namespace: temporal.Namespace, Execution: &common.WorkflowExecution{WorkflowId: "egressfleet-up-check"},
	})
	if err != nil && !temporalerr.HasType[*serviceerror.NotFound](err) {
		return err
	}
	_, err = c.ListWorkflow(ctx, &workflowservice.ListWorkflowExecutionsRequest{PageSize: 1})
	if err == nil {
		_ = s.recordVersion() // a full disk does not make the server stuck; the next check tries again
	}
	return err
}

// differsFrom reports whether next has another port or another program.
func (s *temporalService) differsFrom(next temporal.Server) bool {
	return s.isOtherProgram(next.Program) ||
		next.Port != s.server.Port
}

func (s *temporalService) isOtherProgram(path string) bool {
	program, err := os.Stat(path)
	return err != nil || !os.SameFile(program, s.program) || !program.ModTime().Equal(s.program.ModTime())
}

// replace stops the server, because only one can use the database, and starts that of next. If that fails, it goes back
// to the previous settings.
func (s *temporalService) replace(ctx context.Context, next temporal.Server) error {
	if !next.State.Has(statedir.DatabaseFile) {
		return errors.New("the database is gone, so the running Temporal cannot be replaced")
	}
	admitted, err := s.admit(ctx, next)
	if err != nil {
		return err
	}
	// An installation has usually overwritten the running program, so once that has been stopped, there is no way back.
	// Even another build of the same server must therefore prove that it starts.
	if wasTried := admitted.schema != nil; !wasTried && s.isOtherProgram(next.Program) {
		if _, err := next.TryOnEmptyDatabase(ctx); err != nil {
			return err
		}
	}

	previous := s.server
	s.stopFor(ctx, next)
	err = s.migrateFor(ctx, admitted)
	if err == nil {
		err = s.startAndAwait(ctx)
	}
	if err == nil || ctx.Err() != nil {
		return err
	}

	s.stopFor(ctx, previous)
	if backErr := s.startAndAwait(ctx); backErr != nil {
		return fmt.Errorf("%w: %w", ErrTemporalDown, err)
	}
	return err
}

// stopFor stops the server, and has later starts use next.
func (s *temporalService) stopFor(ctx context.Context, next temporal.Server) {
	s.current.Stop(context.WithoutCancel(ctx), temporal.StopTimeout)
	s.server = next
}

func (s *temporalService) startAndAwait(ctx context.Context) error {
	if err := s.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := wait.WithTimeout(ctx, child.StartTimeout)
	defer cancel()
	ctx, stop := s.current.Watch(ctx)
	defer stop()
	return wait.Poll(ctx, s.Check)
}
