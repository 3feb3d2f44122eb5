package realserver

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/workflows/pool"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// olderWorker is an interceptor that answers version checks as a worker of an earlier release would.
type olderWorker struct {
	interceptor.WorkerInterceptorBase
	// newest returns the newest version of a change that the run's worker knows, which is workflow.DefaultVersion for a
	// change that it lacks. If isOlder is false, the worker knows all.
	newest func(run *workflow.Info, changeID string) (version workflow.Version, isOlder bool)
}

type olderInbound struct {
	interceptor.WorkflowInboundInterceptorBase
	worker *olderWorker
}

type olderOutbound struct {
	interceptor.WorkflowOutboundInterceptorBase
	worker *olderWorker
}

func (w *olderWorker) InterceptWorkflow(
	_ workflow.Context, next interceptor.WorkflowInboundInterceptor,
) interceptor.WorkflowInboundInterceptor {
	return &olderInbound{interceptor.WorkflowInboundInterceptorBase{Next: next}, w}
}

func (i *olderInbound) Init(next interceptor.WorkflowOutboundInterceptor) error {
	return i.Next.Init(&olderOutbound{interceptor.WorkflowOutboundInterceptorBase{Next: next}, i.worker})
}

func (o *olderOutbound) GetVersion(ctx workflow.Context, id string, oldest, newest workflow.Version) workflow.Version {
	version, isOlder := o.worker.newest(workflow.GetInfo(ctx), id)
	switch {
	case !isOlder:
		return o.Next.GetVersion(ctx, id, oldest, newest)
	case version == workflow.DefaultVersion:
		return version // without a marker
	default:
		return o.Next.GetVersion(ctx, id, oldest, version)
	}
}

// firstRunOn returns interceptors that start the first run of each workflow of a type on an older version.
func firstRunOn(workflowType string, version workflow.Version) []interceptor.WorkerInterceptor {
	newest := func(run *workflow.Info, changeID string) (workflow.Version, bool) {
		isFirstRun := run.ContinuedExecutionRunID == ""
		return version, isFirstRun && run.WorkflowType.Name == workflowType && changeID == "round"
	}
	return []interceptor.WorkerInterceptor{&olderWorker{newest: newest}}
}

// continuedRunsLack returns an interceptor under which continued runs lack the changes whose ID has the prefix.
func continuedRunsLack(prefix string) interceptor.WorkerInterceptor {
	newest := func(run *workflow.Info, changeID string) (workflow.Version, bool) {
		return workflow.DefaultVersion, run.ContinuedExecutionRunID != "" && strings.HasPrefix(changeID, prefix)
	}
	return &olderWorker{newest: newest}
}

func TestOlderRun_CountsNoLabelEdit(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.interceptors = firstRunOn(proxy.WorkflowType, 8)
	fx.startRunning()
	labelled := fx.proxyWith(spec)
	labelled.Metadata.Labels = map[string]string{"team": "a"}
	p, _, err := fx.Apply(t.Context(), labelled, fleet.Request{})
	require.NoError(t, err)
	require.Equal(t, labelled.Metadata.Labels, p.Metadata.Labels)
	require.EqualValues(t, 1, p.Metadata.Generation)
	fx.deleteAndVerify()
}

func TestOlderRun_OfAPoolMovesToTheNewestVersion(t *testing.T) {
	p := newPoolFixture(t, 1)
	p.interceptors = firstRunOn(pool.WorkflowType, 1)
	p.start()
	p.applyPool()
	p.awaitComplete()
	require.Equal(t, 2, versionOf(t, fetchHistory(t, p.temporal, workflow.Execution{ID: p.poolID()})))
	require.Equal(t, 1, p.creates())
	p.deletePool()
}

// During a rolling upgrade, a worker that knows no TLS can take over a proxy that has it.
func TestOlderWorker_DropsTLS(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.secrets = t.TempDir()
	fx.writeSecret(string(certificates.New(t, time.Hour).PEM))
	fx.interceptors = []interceptor.WorkerInterceptor{continuedRunsLack("tls-")}
	fx.startWorker()
	withTLS := spec
	withTLS.TLS = &secretRef
	fx.apply("apply", withTLS)
	fx.awaitRunning()

	fx.signal(proxy.SignalHint, proxy.Hint{Renew: true})
	require.Eventually(t, func() bool {
		p := fx.get()
		return p.Settled() && p.Spec.TLS == nil
	}, waitFor, tick)
	p, _ := fx.apply("again", withTLS)
	require.Nil(t, p.Spec.TLS)

	fx.requestDelete()
	fx.interceptors = nil // the replay is that of a new worker
	fx.awaitDeleted()
	require.Len(t, fx.backend.Requests(), 1)
}

func TestOlderWorker_DropsAuthRef(t *testing.T) {
	fx := newFixture(t, fastTiming())
	lacksUpgrade := func(_ *workflow.Info, changeID string) (workflow.Version, bool) {
		return workflow.DefaultVersion, strings.HasPrefix(changeID, "upgrade-")
	}
	fx.interceptors = append(firstRunOn(proxy.WorkflowType, 8), &olderWorker{newest: lacksUpgrade})
	fx.startRunning()
	edited := spec
	edited.AuthRef = &v1.SecretRef{Name: "login", Key: "k"}
	p, _ := fx.apply("edit", edited)
	require.Nil(t, p.Spec.AuthRef)

	fx.requestDelete()
	fx.interceptors = nil // the replay is that of a new worker
	fx.awaitDeleted()
	require.Len(t, fx.backend.Requests(), 1)
}
