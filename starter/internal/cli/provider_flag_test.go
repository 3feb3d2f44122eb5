package cli

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	driftact "github.com/egressfleet/egressfleet/activities/drift"
	gcact "github.com/egressfleet/egressfleet/activities/gc"
	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/api/fleet/schedules"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/drift"
	"github.com/egressfleet/egressfleet/workflows/gc"
)

// unknownProviderFleet reports in every sweep that the provider is not configured.
type unknownProviderFleet struct{ fakeFleet }

func (s *unknownProviderFleet) RunSweep(_ context.Context, _ schedules.Schedule, _, result any) error {
	fault := &providererr.Fault{Reason: v1.ReasonProviderNotConfigured, Text: "no provider of that name is configured"}
	switch r := result.(type) {
	case *gc.Result:
		r.Sweeps = []gc.Sweep{{SweepReport: gcact.SweepReport{Provider: "nope"}, Fault: fault}}
	case *drift.Result:
		r.Sweeps = []drift.Sweep{{DriftReport: driftact.DriftReport{Provider: "nope"}, Fault: fault}}
	}
	return nil
}

func (s *unknownProviderFleet) List(context.Context, string) ([]v1.Proxy, error) { return nil, nil }

func TestProviderFlag_FailsForUnknownProvider(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"gc", "plan"}, {"gc", "run"}, {"drift", "run"}, {"drain", "--yes", "--timeout", "1h"},
	} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				_, errOut, code := run(t.Context(), &unknownProviderFleet{}, "", append(args, "--provider", "nope")...)
				require.Equal(t, exitFailure, code)
				require.Contains(t, errOut, `--provider: "nope"`)
				require.Zero(t, time.Since(start), "an unknown provider must not be retried")
			})
		})
	}
	out, errOut, code := run(t.Context(), &unknownProviderFleet{}, "", "gc", "plan")
	require.Zero(t, code, errOut)
	require.Contains(t, out, "nope was skipped", "without --provider, a skipped provider is not an error")
}
