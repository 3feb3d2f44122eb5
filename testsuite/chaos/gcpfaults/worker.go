package gcpfaults

import (
	"context"
	"errors"
	"log/slog"
	"strconv"
	"time"

	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	providerName = "gcp"
	workers      = 2 // each has its own provider, so they share no cached state
	region       = "us-central1"
)

// timing allows longer calls than FastTiming, because each involves several HTTP requests.
func timing() proxy.Timing {
	t := scenario.FastTiming(15 * time.Second)
	t.Busy.Max = 2 * time.Second
	t.Create = activities.Limits{Attempt: 15 * time.Second, Total: 60 * time.Second}
	t.Call = activities.Limits{Attempt: 10 * time.Second, Total: 30 * time.Second}
	t.Watch = activities.Limits{Attempt: 10 * time.Second, Total: 10 * time.Second}
	return t
}

func (s *suite) providerConfig() gcp.Config {
	return gcp.Config{
		Project: gcefake.CapturedProject, Endpoint: "http://" + s.address, InsecureNoAuthentication: true,
		Image: "debian-cloud/family/debian-12", Firewall: "managed", SourceRanges: []string{"203.0.113.0/24"},
		CallTimeout: "5s", StockoutMemory: "5s",
	}
}

func (s *suite) startWorker(ctx context.Context, n int) (stop func(), err error) {
	ctx = providers.WithLogger(context.WithoutCancel(ctx), slog.New(slog.DiscardHandler))
	provider, err := gcp.New(ctx, providerName, scenario.Installation, s.providerConfig())
	if err != nil {
		return nil, err
	}
	stopWorker, err := scenario.Worker{
		Providers: map[string]providers.Provider{providerName: provider}, Timing: timing(),
		Options: worker.Options{Identity: "worker-" + strconv.Itoa(n)},
	}.Start(ctx, s.Temporal)
	if err != nil {
		return nil, errors.Join(err, provider.Close())
	}
	return func() { stopWorker(); _ = provider.Close() }, nil
}
