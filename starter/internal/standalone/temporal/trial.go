package temporal

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
	"github.com/egressfleet/egressfleet/starter/internal/sqlitefile"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	// sampleSize is the number of workflows, and of schedules, that a trial reads at most.
	sampleSize = 100
	// readTimeout bounds the attempts at one read. Temporal reports a missing table as a temporary failure.
	readTimeout = time.Minute
)

// TryOnEmptyDatabase starts the program on a new database, and returns the schema that it has created.
func (s Server) TryOnEmptyDatabase(ctx context.Context) (sqlitefile.Schema, error) {
	trial, err := s.newTrial(ctx)
	if err != nil {
		return sqlitefile.Schema{}, err
	}
	defer s.RemoveTrial()
	if err := trial.runDuring(ctx, func(context.Context) error { return nil }); err != nil {
		return sqlitefile.Schema{}, err
	}
	return sqlitefile.ReadSchema(ctx, trial.database())
}

// TryOnCopy migrates a copy of the database, and has the program read it. It returns the schema to pass to Migrate.
// No worker connects to the copy, so no instance is touched. Another server may be running on the database: a
// server has a static membership, so the two never form a cluster.
//
// The server creates its tables only in a new file, and never migrates an old one. Temporal has no migration files
// for SQLite's Visibility tables, and none that we could ship for its future releases. So the schema comes from a
// database that the program itself has created.
func (s Server) TryOnCopy(ctx context.Context) (sqlitefile.Schema, error) {
	if _, err := sqlitefile.ReadSchema(ctx, s.database()); err != nil { // start nothing for a damaged file
		return sqlitefile.Schema{}, err
	}
	schema, err := s.TryOnEmptyDatabase(ctx)
	if err != nil {
		return schema, err
	}
	trial, err := s.newTrial(ctx)
	if err != nil {
		return schema, err
	}
	defer s.RemoveTrial()
	if err := sqlitefile.Copy(ctx, s.database(), trial.database()); err != nil {
		return schema, fmt.Errorf("copying the database: %w", err)
	}
	if err := trial.Migrate(ctx, schema); err != nil {
		return schema, err
	}
	return schema, trial.runDuring(ctx, trial.readSample)
}

// Migrate adds the tables and columns of schema that the database lacks. No server may be running on it.
func (s Server) Migrate(ctx context.Context, schema sqlitefile.Schema) error {
	if err := sqlitefile.Extend(ctx, s.database(), schema); err != nil {
		return fmt.Errorf("migrating the database: %w", err)
	}
	return nil
}

// RemoveTrial removes the files of a trial, which are left behind if the CLI is killed.
func (s Server) RemoveTrial() {
	_ = os.RemoveAll(s.State.Path(statedir.TrialDir)) // the next trial fails if they stay
}

// newTrial returns a server with the same program, but with its own port and an empty directory.
func (s Server) newTrial(ctx context.Context) (Server, error) {
	port, err := sockets.FreePort(ctx)
	if err != nil {
		return Server{}, err
	}
	s.RemoveTrial()
	dir := s.State.Path(statedir.TrialDir)
	if err := os.Mkdir(dir, statedir.DirMode); err != nil {
		return Server{}, err
	}
	return Server{Program: s.Program, State: statedir.At(dir), Port: port, Keys: s.Keys}, nil
}

// runDuring runs a trial's server until use returns. Its errors quote the log, which is about to be removed.
func (s Server) runDuring(ctx context.Context, use func(context.Context) error) error {
	startCtx, cancel := wait.WithTimeout(ctx, child.StartTimeout)
	defer cancel()
	process, err := s.Start(startCtx)
	if process != nil {
		defer process.Kill()
	}
	if exit, ok := errors.AsType[*child.ExitError](err); ok {
		return fmt.Errorf("%s does not start (%s):\n%s", s.Program, exit.Status, exit.Tail)
	}
	if err != nil {
		return err
	}
	ctx, stop := process.Watch(ctx)
	defer stop()
	err = use(ctx)
	if exit, ok := errors.AsType[*child.ExitError](err); ok {
		return fmt.Errorf("%s has crashed (%s):\n%s", s.Program, exit.Status, exit.Tail)
	}
	if err != nil {
		return fmt.Errorf("%w; last lines of its log:\n%s", err, logfile.Tail(process.Log, 0))
	}
	return nil
}

func (s Server) readSample(ctx context.Context) error {
	c, err := s.Dial(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	if err := readWorkflows(ctx, c.WorkflowService()); err != nil {
		return err
	}
	return readSchedules(ctx, c.WorkflowService())
}

func readWorkflows(ctx context.Context, service workflowservice.WorkflowServiceClient) error {
	var list *workflowservice.ListWorkflowExecutionsResponse
	err := read(ctx, "the list of workflows", func(ctx context.Context) (err error) {
		list, err = service.ListWorkflowExecutions(ctx, &workflowservice.ListWorkflowExecutionsRequest{
			Namespace: Namespace, PageSize: sampleSize, Query: "ExecutionStatus = 'Running'",
		})
		return err
	})
	if err != nil {
		return err
	}
	for _, info := range list.GetExecutions() {
		id := info.GetExecution().GetWorkflowId()
		err := read(ctx, "workflow "+id, func(ctx context.Context) error {
			_, err := service.GetWorkflowExecutionHistory(ctx, &workflowservice.GetWorkflowExecutionHistoryRequest{
				Namespace: Namespace, Execution: &common.WorkflowExecution{WorkflowId: id},
			})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func readSchedules(ctx context.Context, service workflowservice.WorkflowServiceClient) error {
	var list *workflowservice.ListSchedulesResponse
	err := read(ctx, "the list of schedules", func(ctx context.Context) (err error) {
		list, err = service.ListSchedules(ctx, &workflowservice.ListSchedulesRequest{
			Namespace: Namespace, MaximumPageSize: sampleSize,
		})
		return err
	})
	if err != nil {
		return err
	}
	for _, entry := range list.GetSchedules() {
		id := entry.GetScheduleId()
		err := read(ctx, "schedule "+id, func(ctx context.Context) error {
			_, err := service.DescribeSchedule(ctx, &workflowservice.DescribeScheduleRequest{
				Namespace: Namespace, ScheduleId: id,
			})
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// read repeats call until it gets an answer, because parts of a server start after it has begun to respond.
func read(ctx context.Context, subject string, call func(context.Context) error) error {
	ctx, cancel := wait.WithTimeout(ctx, readTimeout)
	defer cancel()
	err := wait.Poll(ctx, func(ctx context.Context) error {
		err := call(ctx)
		if temporalerr.HasType[*serviceerror.NotFound](err) { // a list may still have what was just deleted
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("reading %s: %w", subject, err)
	}
	return nil
}
