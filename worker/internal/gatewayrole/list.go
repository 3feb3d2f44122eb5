package gatewayrole

import (
	"context"
	"log/slog"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/status"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

const listPollInterval = 100 * time.Millisecond

// openList loads the list of proxies outside the fleet, or returns nil if there is none.
func openList(cfg config.Gateway, log *slog.Logger) (*proxylist.File, error) {
	options := proxylist.Options{Scheme: cfg.UpstreamsScheme, Format: cfg.UpstreamsFormat, Logger: log}
	switch {
	case cfg.UpstreamsFile != "":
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

func (r *Role) listProblems() []v1.FleetProblem {
	failure := r.list.Failure()
	if failure == "" {
		return nil
	}
	return []v1.FleetProblem{status.ListFailing(failure, len(r.list.Entries()))}
}
