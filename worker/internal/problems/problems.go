// Package problems collects what is wrong with the parts of a worker, for "egressfleet status" and the metrics.
package problems

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

// Source is a part that can have problems.
type Source interface {
	// Problems returns what is wrong now. It must be safe for concurrent use, and must not wait for the network.
	Problems() []v1.FleetProblem
}

// List is the sources of a process. It is safe for concurrent use.
type List struct {
	supervisorSocket string

	mu      sync.Mutex
	sources []Source
}

// NewList returns an empty List. supervisorSocket is supervision.Start.ProblemsSocket.
func NewList(supervisorSocket string) *List { return &List{supervisorSocket: supervisorSocket} }

// Add includes the problems of s from now on.
func (l *List) Add(s Source) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sources = append(l.sources, s)
}

// Collect returns what is wrong with this process, and what its supervisor knows.
func (l *List) Collect(ctx context.Context) status.Process {
	result, _ := l.collect(ctx)
	return result
}

// Status implements status.Reporter for a process that has no view of the fleet.
func (l *List) Status(ctx context.Context) v1.FleetStatus {
	return status.Of(status.Input{Now: time.Now(), Known: l.Collect(ctx).Problems})
}

// MayHaveSecondCopy is false only if no other copy of the folder is known to use a provider, and the supervisor, whose
// job it is to look for one, has said so.
func (l *List) MayHaveSecondCopy(ctx context.Context, provider string) bool {
	result, spared := l.collect(ctx)
	isUnanswered := l.supervisorSocket != "" && !result.Supervised
	return isUnanswered || slices.Contains(spared, provider) || result.Has(v1.ProblemSecondCopy)
}

func (l *List) collect(ctx context.Context) (result status.Process, spared []string) {
	if l.supervisorSocket != "" {
		found, err := supervision.AskProblems(ctx, l.supervisorSocket)
		// The supervisor learns only at its next check that this worker answers.
		problems := slices.DeleteFunc(found.Problems, func(p v1.FleetProblem) bool { return p.Kind == v1.ProblemWorkerDown })
		result = status.Process{Problems: problems, Supervised: err == nil}
		spared = found.Spared
	}
	if err := tryDescriptor(); reload.LacksDescriptors(err) {
		result.Problems = append(result.Problems, status.TooManyOpenFiles(errors.Unwrap(err).Error()))
	}

	l.mu.Lock()
	sources := l.sources
	l.mu.Unlock()
	for _, s := range sources {
		result.Problems = append(result.Problems, s.Problems()...)
	}
	return result, spared
}

// tryDescriptor takes a file descriptor, and gives it back.
func tryDescriptor() error {
	f, err := os.Open(os.DevNull)
	if err != nil {
		return err
	}
	return f.Close()
}
