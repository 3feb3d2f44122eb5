// Package followed is the list of the files that a worker reloads. It has them read, shows their faults in "up" and in
// the status, and remembers their last good versions for the next start. Package reload has the rules.
package followed

import (
	"context"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
)

// pollInterval is shorter than reload.Interval, so that a read that is due never waits for a whole interval more.
const pollInterval = reload.Interval / 2

// Files is the list. It is safe for concurrent use.
type Files struct {
	life       *lifecycle.Process
	log        *slog.Logger
	memoryFile string // "" if nothing is remembered
	previous   reload.Memory
	unsaved    atomic.Pointer[v1.FleetProblem] // set while memoryFile cannot be written

	mu     sync.Mutex
	groups []func() []reload.File
}

// MemoryFile returns where a worker keeps its reload.Memory, or "".
func MemoryFile(cfg config.Config, start supervision.Start) string {
	switch {
	case start.MemoryFile != "":
		return start.MemoryFile
	case cfg.HasRole(config.RoleGateway) && cfg.Gateway.StateDir != "":
		return filepath.Join(cfg.Gateway.StateDir, reload.MemoryFile)
	default:
		return ""
	}
}

// New returns an empty list, with what the previous process has left in memoryFile.
func New(life *lifecycle.Process, memoryFile string, log *slog.Logger) *Files {
	previous, err := reload.LoadMemory(memoryFile)
	if err != nil {
		log.Warn("starting without the last good versions of the files", slog.String("error", err.Error()))
	}
	if life.Instructions().IgnoresMemory {
		previous = nil
	}
	return &Files{life: life, log: log, memoryFile: memoryFile, previous: previous}
}

// Previous returns what the previous process has remembered.
func (f *Files) Previous() reload.Memory { return f.previous }

// Fallback returns the Memory with which to open a file at the start. A standby gets none. Its predecessor is serving,
// and has keys that are not remembered, so it is better that the restart fails and says why.
func (f *Files) Fallback() reload.Memory {
	if f.life.Instructions().Standby {
		return nil
	}
	return f.previous
}

// Add follows files. One that is a problems.Source words its own problems.
func (f *Files) Add(files ...reload.File) { f.AddGroup(func() []reload.File { return files }) }

// AddGroup follows whichever files current returns. It is for those that a live setting names.
func (f *Files) AddGroup(current func() []reload.File) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.groups = append(f.groups, current)
}

func (f *Files) list() (files []reload.File) {
	f.mu.Lock()
	groups := f.groups
	f.mu.Unlock()
	for _, current := range groups {
		files = append(files, current()...)
	}
	return files
}

// Problems implements problems.Source.
func (f *Files) Problems() (found []v1.FleetProblem) {
	for _, file := range f.list() {
		if source, ok := file.(problems.Source); ok {
			found = append(found, source.Problems()...)
		} else {
			found = append(found, ProblemsOf(file.State())...)
		}
	}
	if unsaved := f.unsaved.Load(); unsaved != nil {
		found = append(found, *unsaved)
	}
	return found
}

// ProblemsOf returns the problem of a file, if it has one.
func ProblemsOf(s reload.State) []v1.FleetProblem {
	if s.Err == nil {
		return nil
	}
	problem := status.InvalidEdit(s.Name, s.Err.Error())
	if s.Loss != "" {
		problem = status.Unusable(s.Name, s.Loss, s.Err.Error())
	}
	problem.Since = s.Since
	return []v1.FleetProblem{problem}
}

// Start polls the files now, and until the process stops. The process must own its state directory by now.
func (f *Files) Start(ctx context.Context) {
	p := &poller{files: f}
	p.poll(ctx)
	f.life.BeforeLeaving(func() { p.leave(ctx) })
	f.life.Go(ctx, lifecycle.UntilExit, func(ctx context.Context) {
		timing.Every(ctx, pollInterval, func() { p.poll(ctx) })
	})
}
