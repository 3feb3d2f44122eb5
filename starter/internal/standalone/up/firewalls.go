package up

import (
	"context"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/fleet/schedules"
	"github.com/egressfleet/egressfleet/internal/provider/sourceranges/rangecheck"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/workflows/providercheck"
)

// checkPollInterval is how often "up" reads the last provider check.
const checkPollInterval = 10 * time.Second

// checkReader is the part of the fleet client that gives provider checks.
type checkReader interface {
	RunSweep(ctx context.Context, s schedules.Schedule, input, result any) error
	LastResult(ctx context.Context, schedule string, result any) (time.Time, error)
}

// watchFirewalls prints each problem with a provider's sourceRanges, and its end, until ctx is done.
// It starts with a check of its own, because the last scheduled one describes the previous run, and
// the address may have changed since.
func (f *Fleet) watchFirewalls(ctx context.Context, client checkReader) {
	printed := map[string]string{} // by provider
	newest := time.Now()
	first := schedules.ProviderCheck()
	first.ID += "/up" // so that it never conflicts with "check run"
	var check providercheck.Result
	err := client.RunSweep(ctx, first, providercheck.Input{}, &check)
	for {
		if err == nil && !check.At.Before(newest) {
			newest = check.At
			f.printFirewallChanges(printed, check)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(checkPollInterval):
		}
		check = providercheck.Result{}
		callCtx, cancel := context.WithTimeout(ctx, wait.CallTimeout)
		_, err = client.LastResult(callCtx, providercheck.Schedule, &check)
		cancel()
	}
}

func (f *Fleet) printFirewallChanges(printed map[string]string, check providercheck.Result) {
	for _, result := range check.Providers {
		problem := rangecheck.Problem(result.Targets)
		gist, _, _ := strings.Cut(problem, " (")
		switch gist {
		case printed[result.Provider]:
		case "":
			f.logf("provider %s: the problem with sourceRanges has ended", result.Provider)
		default:
			f.logf("warning: provider %s: %s", result.Provider, problem)
		}
		printed[result.Provider] = gist
	}
}
