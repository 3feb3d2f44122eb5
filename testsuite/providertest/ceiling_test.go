package providertest_test

import (
	"strconv"
	"sync"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// roomyCeiling leaves room for what any row creates.
const roomyCeiling = 1000

// The provider is wrapped as in a worker, with a ledger on disk.
func TestCeiling_MeetsContract(t *testing.T) {
	t.Parallel()
	decorate := func(p providers.Provider) providers.Provider {
		metrics := decorators.NewMetrics(prometheus.NewRegistry())
		return decorators.Stack(p, "lab", noop.NewTracerProvider().Tracer("test"), metrics)
	}
	ran := suite(func(f *fake.Faults) providers.Provider {
		return ceiling.Attach(f, "lab", roomyCeiling, ceiling.NewLedger(t.TempDir(), "lab", false)).Within(decorate)
	}).Run(t)
	require.NotEmpty(t, ran)
}

func TestCeiling_PassesWithEveryPairOfChoices(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: tries every case")
	}
	t.Parallel()
	withCeiling := func(f *fake.Faults) providers.Provider {
		return ceiling.Attach(f, "lab", roomyCeiling, ceiling.NewLedger("", "lab", false))
	}
	for n, p := range pairwise() {
		t.Run(strconv.Itoa(n), func(t *testing.T) {
			t.Parallel()
			requireRowsPass(t, withCeiling, p, new(sync.Map))
		})
	}
}
