package gatewayrole

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

const (
	listName         = "upstream list"
	listPollInterval = 100 * time.Millisecond
)

// openList loads the list of proxies outside the fleet, or returns nil if there is none.
func openList(cfg config.Gateway, memory reload.Memory, log *slog.Logger) (*proxylist.File, error) {
	options := proxylist.Options{Scheme: cfg.UpstreamsScheme, Format: cfg.UpstreamsFormat, Logger: log}
	switch {
	case cfg.UpstreamsFile != "":
		// No copy of the list is kept, because it has passwords.
		_, options.MayStartEmpty = memory.Find(listName, cfg.UpstreamsFile)
		return proxylist.Open(cfg.UpstreamsFile, options)
	case cfg.UpstreamsURL != "":
		return proxylist.OpenURL(string(cfg.UpstreamsURL), cfg.UpstreamsRefresh, options)
	default:
		return nil, nil
	}
}

// AwaitList returns once the list of upstreams has loaded, if there is one.
func (r *Role) AwaitList(ctx context.Context) error {
	for r.list != nil && !r.gateway.HasList() {
		if err := sleep.For(ctx, listPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// announceList tells the supervisor when a successor would have to wait for its own list.
func (r *Role) announceList(ctx context.Context) {
	if err := r.AwaitList(ctx); err == nil {
		r.deps.Life.Tell(supervision.Message{Kind: supervision.Listed})
	}
}

// followedList is the list as an entry of followed.Files. The gateway itself reloads it.
type followedList struct {
	list *proxylist.File
	path string // empty for a download
}

// State implements reload.File.
func (l followedList) State() reload.State {
	state := reload.State{Name: listName, Record: reload.Record{Paths: []string{l.path}}}
	if failure := l.list.Failure(); failure != "" {
		state.Err = errors.New(failure)
	}
	if len(l.list.Entries()) == 0 {
		state.Loss = "none of its proxies is used"
	}
	return state
}

// Problems implements problems.Source.
func (l followedList) Problems() []v1.FleetProblem {
	failure := l.list.Failure()
	if failure == "" {
		return nil
	}
	problem := status.ListFailing(failure, len(l.list.Entries()))
	if l.path == "" {
		problem.Key = status.DownloadKey
	} else {
		problem.Cause = explain.Clean(l.path + ": " + failure)
	}
	return []v1.FleetProblem{problem}
}
