package realserver

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/sdk/workflow"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/egressfleet/egressfleet/activities/adoption"
	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/workflows/installation"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

func TestFleet_MissingProxyIsNotFound(t *testing.T) {
	fx := newFixture(t, fastTiming())
	_, err := fx.Get(t.Context(), "default", "missing")
	require.ErrorIs(t, err, fleet.ErrNotFound)
	_, err = fx.Delete(t.Context(), "default", "missing", "", fleet.Request{})
	require.ErrorIs(t, err, fleet.ErrNotFound)
	require.NoError(t, fx.WaitGone(t.Context(), "default", "missing"))
	fx.startRunning()
	fx.deleteAndVerify()
	_, err = fx.Get(t.Context(), "default", fx.name)
	require.ErrorIs(t, err, fleet.ErrNotFound, "a closed workflow is not a proxy")
}

func TestApply_RejectsProviderChange(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	other := spec
	other.Provider = "else"
	_, _, err := fx.Apply(t.Context(), fx.proxyWith(other), fleet.Request{ID: "move"})
	require.ErrorIs(t, err, fleet.ErrConflict)
	var conflict *fleet.ConflictError
	require.ErrorAs(t, err, &conflict)
	require.Equal(t, "spec.provider", conflict.Field)
	require.Equal(t, "else", conflict.Value)
	fx.deleteAndVerify()
}

func TestApply_ValidatesBeforeStarting(t *testing.T) {
	fx := newFixture(t, fastTiming())
	bad := spec
	bad.Port = 0
	_, _, err := fx.Apply(t.Context(), fx.proxyWith(bad), fleet.Request{ID: "bad"})
	var field *v1.FieldError
	require.ErrorAs(t, err, &field)
	require.Equal(t, "spec.port", field.Field)
	_, err = fx.Get(t.Context(), "default", fx.name)
	require.ErrorIs(t, err, fleet.ErrNotFound)
}

func TestApply_RejectsRedactedCloudInitForNewProxy(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	redacted := spec
	redacted.CloudInit.Inline = "redacted:sha256:00:1"
	_, _, err := fx.Apply(t.Context(), fx.proxyWith(redacted), fleet.Request{ID: "apply"})
	var field *v1.FieldError
	require.ErrorAs(t, err, &field)
	require.Equal(t, "spec.cloudInit.inline", field.Field)
	_, err = fx.Get(t.Context(), "default", fx.name)
	require.ErrorIs(t, err, fleet.ErrNotFound, "there is no workflow")
	require.Empty(t, fx.backend.Requests())
}

func TestApply_RejectsOversizedSpec(t *testing.T) {
	fx := newFixture(t, fastTiming())
	large := spec
	large.CloudInit.Inline = strings.Repeat("<", v1.MaxInlineCloudInit) // six bytes each in JSON
	_, _, err := fx.Apply(t.Context(), fx.proxyWith(large), fleet.Request{ID: "apply"})
	var field *v1.FieldError
	require.ErrorAs(t, err, &field)
	require.Equal(t, "spec.cloudInit", field.Field)
}

func TestFleet_GetsAndDeletesWithoutWorker(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.applyWithoutWorker()
	waiting := fx.get()
	require.Equal(t, v1.PhasePending, waiting.Status.Phase)
	require.Equal(t, spec, waiting.Spec)
	require.False(t, waiting.Metadata.CreatedAt.IsZero())
	require.Equal(t, fx.describe().WorkflowExecutionInfo.FirstRunId, fx.get().Metadata.UID)
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		listed, err := fx.List(t.Context(), "default")
		require.NoError(c, err)
		require.True(c, slices.ContainsFunc(listed, func(p v1.Proxy) bool { return p.Metadata.UID == waiting.Metadata.UID }),
			"Visibility has no FirstRunId")
		openUIDs, err := fx.OpenUIDs(t.Context())
		require.NoError(c, err)
		require.Contains(c, openUIDs, waiting.Metadata.UID)
	}, waitFor, tick)
	_, err := fx.Delete(t.Context(), "default", fx.name, "changed my mind", fleet.Request{})
	require.NoError(t, err, "delete falls back to a signal")
	fx.startWorker()
	fx.awaitDeleted()
}

// Temporal Cloud denies the health service to an API key that is limited to a namespace.
func TestFleet_ReadyWithoutHealthService(t *testing.T) {
	needServer(t)
	t.Parallel()
	deny := func(
		ctx context.Context, method string, req, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker,
		opts ...grpc.CallOption,
	) error {
		if strings.HasPrefix(method, "/grpc.health.") {
			return status.Error(codes.PermissionDenied, "Request unauthorized.")
		}
		return invoke(ctx, method, req, reply, conn, opts...)
	}
	c, err := client.DialContext(t.Context(), client.Options{
		HostPort: server.Address, Logger: devserver.Quiet(),
		ConnectionOptions: client.ConnectionOptions{DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(deny)}},
	})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	_, err = c.CheckHealth(t.Context(), nil)
	require.ErrorContains(t, err, "unauthorized")
	require.NoError(t, fleet.New(c, "test").Ready(t.Context()))
}

func TestFleet_UnavailableWithoutServer(t *testing.T) {
	t.Parallel()
	c, err := client.NewLazyClient(client.Options{HostPort: "127.0.0.1:1", Logger: devserver.Quiet()})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	f := fleet.New(c, "test")
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: "default", Name: "a"}, Spec: spec}
	for name, call := range map[string]func() error{
		"apply":  func() error { _, _, err := f.Apply(ctx, p, fleet.Request{ID: "r"}); return err },
		"get":    func() error { _, err := f.Get(ctx, "default", "a"); return err },
		"list":   func() error { _, err := f.List(ctx, ""); return err },
		"delete": func() error { _, err := f.Delete(ctx, "default", "a", "", fleet.Request{}); return err },
		"ready":  func() error { return f.Ready(ctx) },
	} {
		require.ErrorIs(t, call(), fleet.ErrUnavailable, name)
	}
}

func TestList_FiltersByNamespace(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	namespace := "ns-" + strings.ToLower(rand.Text()[:8])
	for _, name := range []string{"b", "a"} {
		p := v1.Proxy{Metadata: v1.Metadata{Namespace: namespace, Name: name}, Spec: spec}
		p.Metadata.Labels = map[string]string{"team": name}
		_, _, err := fx.Apply(t.Context(), p, fleet.Request{ID: "apply-" + name})
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool {
		list, err := fx.List(t.Context(), namespace)
		running := func(p v1.Proxy) bool { return p.Status.Phase == v1.PhaseRunning }
		return err == nil && len(list) == 2 && running(list[0]) && running(list[1])
	}, waitFor, tick, "Visibility catches up")
	list, err := fx.List(t.Context(), namespace)
	require.NoError(t, err)
	require.Equal(t, "a", list[0].Metadata.Name)
	require.Equal(t, map[string]string{"team": "b"}, list[1].Metadata.Labels)
	all, err := fx.List(t.Context(), "")
	require.NoError(t, err)
	require.GreaterOrEqual(t, len(all), 2)
	for _, name := range []string{"a", "b"} {
		_, err := fx.Delete(t.Context(), namespace, name, "", fleet.Request{})
		require.NoError(t, err)
		require.NoError(t, fx.WaitGone(t.Context(), namespace, name))
	}
	require.Eventually(t, func() bool {
		list, err := fx.List(t.Context(), namespace)
		return err == nil && len(list) == 0
	}, waitFor, tick)
}

func TestList_ReadsEveryPage(t *testing.T) {
	const n = visibility.PageSize + 1
	fx := newFixture(t, fastTiming())
	fx.isolate()
	for i := range n { // no worker runs them, which keeps them cheap
		name := "p" + strconv.Itoa(i)
		require.NoError(t, fx.Adopt(t.Context(), adoption.Marks{
			Provider: "fake", ID: name, UID: fakeUID(name), Owner: "default/" + name, SpecMark: proxy.SpecMark(spec, ""),
		}))
	}
	require.Eventually(t, func() bool {
		all, err := fx.List(t.Context(), "")
		return err == nil && len(all) == n
	}, waitFor, 5*tick)
}

// Inline user data is stored in history, but not in memos, search attributes or responses.
func TestFleet_RedactsInlineCloudInit(t *testing.T) {
	const sentinel = "s3nt1nel-in-cloud-init"
	fx := newFixture(t, fastTiming())
	fx.startWorker()
	secret := spec
	secret.CloudInit.Inline = "#cloud-config\n# " + sentinel
	p, _ := fx.apply("apply", secret)
	fx.awaitRunning()
	require.Contains(t, string(fx.backend.Requests()[0].CloudInit), sentinel, "the backend receives it")
	info, err := protojson.Marshal(fx.describe())
	require.NoError(t, err)
	require.NotContains(t, string(info), sentinel)
	for _, got := range []v1.Proxy{p, fx.get()} {
		require.NotContains(t, fmt.Sprintf("%+v", got), sentinel)
		require.True(t, got.Spec.CloudInit.IsRedacted())
	}
	again := fx.get() // a round trip must not change the spec
	_, _, err = fx.Apply(t.Context(), again, fleet.Request{ID: "again"})
	require.NoError(t, err)
	require.EqualValues(t, 1, fx.get().Metadata.Generation)
	fx.deleteAndVerify()
	require.Len(t, fx.backend.Requests(), 1)
}

func TestFleet_NamespaceSetupIsIdempotent(t *testing.T) {
	fx := newFixture(t, fastTiming())
	namespace := fx.newNamespace()
	c, err := client.NewClientFromExisting(fx.temporal, client.Options{Namespace: namespace, Logger: devserver.Quiet()})
	require.NoError(t, err)
	mine, other := fleet.New(c, "mine"), fleet.New(c, "other")
	require.Eventually(t, func() bool { return mine.EnsureSearchAttributes(t.Context(), namespace) == nil }, waitFor, tick)
	require.NoError(t, mine.EnsureSearchAttributes(t.Context(), namespace))

	require.Eventually(t, func() bool { return mine.EnsureInstallation(t.Context()) == nil }, waitFor, tick)
	record, err := c.DescribeWorkflow(t.Context(), installation.WorkflowID("mine"), "")
	require.NoError(t, err)
	require.NoError(t, mine.EnsureInstallation(t.Context()))
	same, err := c.DescribeWorkflow(t.Context(), installation.WorkflowID("mine"), "")
	require.NoError(t, err)
	require.Equal(t, record.WorkflowStartTime, same.WorkflowStartTime, "the record is not restarted")
	require.Eventually(t, func() bool {
		err := other.EnsureInstallation(t.Context())
		return err != nil && strings.Contains(err.Error(), `"other"`) && strings.Contains(err.Error(), `"mine"`)
	}, waitFor, tick, "a namespace belongs to one installation")
}

func TestEnsureSearchAttributes_ErrorNamesCommand(t *testing.T) {
	fx := newFixture(t, fastTiming())
	err := fx.EnsureSearchAttributes(t.Context(), "no-such-namespace")
	require.ErrorContains(t, err, "temporal operator search-attribute create --namespace no-such-namespace "+
		"--name ProxyPhase --type Keyword")
}

func TestDelete_SurvivesFailingWorkflowTasks(t *testing.T) {
	fx := newFixture(t, fastTiming())
	bad := worker.New(fx.temporal, fx.queue, worker.Options{})
	bad.RegisterWorkflowWithOptions(func(workflow.Context, proxy.Input) error {
		panic("a bad release")
	}, workflow.RegisterOptions{Name: proxy.WorkflowType})
	require.NoError(t, bad.Start())
	stop := sync.OnceFunc(bad.Stop)
	t.Cleanup(stop)
	_, err := fx.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{ID: fx.id(), TaskQueue: fx.queue},
		proxy.WorkflowType, proxy.Input{Spec: spec})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		return fx.describe().GetPendingWorkflowTask().GetAttempt() > 1
	}, waitFor, tick, "its tasks fail")
	_, err = fx.Delete(t.Context(), "default", fx.name, "get rid of it", fleet.Request{})
	require.NoError(t, err)
	stop()
	fx.startWorker()
	fx.awaitDeleted()
}

func TestList_SkipsUnreadableMemo(t *testing.T) {
	fx := newFixture(t, fastTiming())
	fx.startRunning()
	corrupt := "odd-" + fx.name
	_, err := fx.temporal.ExecuteWorkflow(t.Context(), client.StartWorkflowOptions{
		ID: proxy.WorkflowID("default", corrupt), TaskQueue: "missing-" + fx.queue,
		Memo: map[string]any{proxy.MemoProxy: "no proxy"},
	}, proxy.WorkflowType, proxy.Input{Spec: spec})
	require.NoError(t, err)
	require.Eventually(t, func() bool {
		page, err := fx.temporal.ListWorkflow(t.Context(), &workflowservice.ListWorkflowExecutionsRequest{
			Query: "WorkflowId = '" + proxy.WorkflowID("default", corrupt) + "'",
		})
		return err == nil && len(page.GetExecutions()) == 1
	}, waitFor, tick)
	fx.awaitVisibility()
	all, err := fx.List(t.Context(), "default")
	require.NoError(t, err)
	names := map[string]bool{}
	for _, p := range all {
		names[p.Metadata.Name] = true
	}
	require.True(t, names[fx.name])
	require.False(t, names[corrupt])
	_, err = fx.Get(t.Context(), "default", corrupt)
	require.ErrorContains(t, err, "memo", "Get reports the error")
	require.NoError(t, fx.temporal.TerminateWorkflow(t.Context(), proxy.WorkflowID("default", corrupt), "", "test"))
	fx.deleteAndVerify()
}
