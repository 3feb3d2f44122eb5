package registry_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/decorators"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
)

// unlistedCloud accepts every create, and has yet to list any.
type unlistedCloud struct{ providers.Provider }

func (unlistedCloud) Create(_ context.Context, req providers.CreateRequest) (string, error) {
	return req.UID, nil
}
func (unlistedCloud) ListByTag(context.Context) ([]providers.Instance, error) { return nil, nil }

type limitedFleet struct {
	*registry.Live
	t    *testing.T
	file string
}

func newLimitedFleet(t *testing.T, stateDir string) limitedFleet {
	t.Helper()
	return newLimitedFleetWith(t, stateDir, registry.Options{})
}

func newLimitedFleetWith(t *testing.T, stateDir string, options registry.Options) limitedFleet {
	t.Helper()
	file := filepath.Join(t.TempDir(), "providers.yaml")
	factory := registry.NewFactory("cloud", func(context.Context, registry.Env, struct{}) (unlistedCloud, error) {
		return unlistedCloud{}, nil
	})
	options.Installation = "a"
	options.Factories = []registry.Factory{factory}
	live := registry.NewLive(registry.LiveOptions{File: file, StateDir: stateDir, Options: options})
	return limitedFleet{t: t, file: file, Live: live}
}

func (f limitedFleet) load(fields string) error {
	require.NoError(f.t, os.WriteFile(f.file, []byte("providers: [{name: a, type: cloud"+fields+"}]"), 0o600))
	return f.Load(f.t.Context())
}

func (f limitedFleet) create(uid string) error {
	p, release, _ := f.Lookup("a")
	defer release()
	_, err := p.Create(f.t.Context(), providers.CreateRequest{UID: uid})
	return err
}

func TestLive_KeepsCreatesInFlightWhenMaxInstancesChanges(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, t.TempDir())
	require.NoError(t, f.load(", maxInstances: 1"))
	require.NoError(t, f.create("1"))
	require.ErrorAs(t, f.create("2"), new(*ceiling.ReachedError))
	require.NoError(t, f.load(", maxInstances: 2"))
	require.NoError(t, f.create("2"))
	require.ErrorAs(t, f.create("3"), new(*ceiling.ReachedError))

	require.NoError(t, f.load(""))
	require.NoError(t, f.create("3"))
	require.NoError(t, f.load(", maxInstances: 3"))
	require.Positive(t, providers.RetryAfter(f.create("4")), "the ledger has missed a create")
}

func TestLive_WaitsForItsPredecessorWithoutAStateDir(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, "")
	require.NoError(t, f.load(", maxInstances: 1"))
	require.Positive(t, providers.RetryAfter(f.create("1")))
}

func TestLoadFile_RefusesAMaxInstancesThatIsNoCount(t *testing.T) {
	t.Parallel()
	f := newLimitedFleet(t, "")
	for value, want := range map[string]string{
		"": "is empty", "-1": "-1 is negative", "five": "is not a whole number", "2.5": "is not a whole number",
	} {
		err := f.load(", maxInstances: " + value)
		require.ErrorContains(t, err, "providers[0].maxInstances: ", value)
		require.ErrorContains(t, err, want, value)
	}
	require.NoError(t, f.load(", maxInstances: 0"))
	require.ErrorAs(t, f.create("1"), new(*ceiling.ReachedError))
}

func TestBuild_CountsAndTracesARefusalAndItsListing(t *testing.T) {
	t.Parallel()
	spans := tracetest.NewSpanRecorder()
	tracer := trace.NewTracerProvider(trace.WithSpanProcessor(spans)).Tracer("test")
	metrics := prometheus.NewRegistry()
	f := newLimitedFleetWith(t, t.TempDir(), registry.Options{
		Instrument: func(name string, p providers.Provider) providers.Provider {
			return decorators.Stack(p, name, tracer, decorators.NewMetrics(metrics))
		},
	})
	require.NoError(t, f.load(", maxInstances: 0"))
	require.ErrorAs(t, f.create("1"), new(*ceiling.ReachedError))

	require.NoError(t, testutil.GatherAndCompare(metrics, strings.NewReader(`
# HELP egressfleet_provider_requests_total Provider calls by operation and error class (ok on success).
# TYPE egressfleet_provider_requests_total counter
egressfleet_provider_requests_total{class="QuotaExceeded",op="create",provider="a"} 1
egressfleet_provider_requests_total{class="ok",op="list",provider="a"} 1
`), "egressfleet_provider_requests_total"))

	require.Len(t, spans.Ended(), 2)
	listing, create := spans.Ended()[0], spans.Ended()[1]
	require.Equal(t, "provider.create", create.Name())
	require.Contains(t, create.Status().Description, "maxInstances is 0")
	require.Equal(t, "provider.list", listing.Name())
	require.Equal(t, create.SpanContext(), listing.Parent())
}

// Programs that were written for a release assert the type of the provider that Decorate gets.
func TestBuild_GivesDecorateTheProviderItselfUnderACeiling(t *testing.T) {
	t.Parallel()
	var got providers.Provider
	f := newLimitedFleetWith(t, t.TempDir(), registry.Options{
		Decorate: func(_, _ string, p providers.Provider) providers.Provider {
			got = p
			return struct{ providers.Provider }{p} // without Unwrap
		},
	})
	require.NoError(t, f.load(", maxInstances: 2"))
	require.Equal(t, unlistedCloud{}, got)
	p, release, _ := f.Lookup("a")
	defer release()
	require.Equal(t, new(2), ceiling.Of(p))
}
