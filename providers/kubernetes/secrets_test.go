package kubernetes_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

const (
	waitTimeout = 20 * time.Second
	tick        = 10 * time.Millisecond
)

func TestSecrets_AbsentFromLogsErrorsAndSpans(t *testing.T) {
	t.Parallel()
	const cloudInit, inTemplate = "s3ntinel-cloud-init", "s3ntinel-template"
	var out bytes.Buffer
	spans := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans)).Tracer("test")
	ctx, parent := tracer.Start(t.Context(), "test")
	ctx = providers.WithLogger(ctx, slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{Level: providers.LevelWire})))
	f := newFixture(t, withTemplate(
		`{"spec": {"containers": [{"name": "proxy", "env": [{"name": "X", "value": "`+inTemplate+`"}]}]}}`))
	req := request("u")
	req.CloudInit = []byte("password: " + cloudInit)
	record := func(err error) {
		if err != nil {
			fmt.Fprintln(&out, err)
		}
	}
	callAll := func() {
		id, err := f.Create(ctx, req)
		record(err)
		_, err = f.Get(ctx, id)
		record(err)
		_, err = f.ListByTag(ctx)
		record(err)
		record(f.Delete(ctx, id))
		fmt.Fprintln(&out, f.Provider.(*kubernetes.Provider).Check(ctx))
	}
	callAll()
	stored, err := json.Marshal(f.server.Pods(t))
	require.NoError(t, err)
	require.NotContains(t, string(stored), cloudInit, "cloud-init must not be stored in the Pod")
	for _, fault := range []kubeapi.Fault{
		kubeapi.DropConnection, kubeapi.GatewayNotFound,
		kubeapi.FailWith(kubeapi.OverQuota()), kubeapi.FailWith(errors.New("internal")),
	} {
		restore := f.server.Break(fault)
		callAll()
		restore()
	}
	f.server.SwapToken()
	callAll()
	require.NoError(t, os.WriteFile(f.kubeconfig, []byte("users: {token: ["+kubeapi.Token), 0o600))
	callAll()
	parent.End()
	for _, span := range spans.Ended() {
		fmt.Fprintln(&out, span.Name(), span.Attributes(), span.Events(), span.Status())
	}
	require.Contains(t, out.String(), "kubernetes.POST pods")
	require.Contains(t, out.String(), fmt.Sprint("cloudInitBytesIgnored=", len(req.CloudInit)))
	for _, secret := range []string{cloudInit, inTemplate, kubeapi.Token} {
		require.NotContains(t, out.String(), secret)
		require.NotContains(t, out.String(), base64.StdEncoding.EncodeToString([]byte(secret)))
	}
}

func TestPodTemplate_ErrorsOmitValues(t *testing.T) {
	t.Parallel()
	for _, text := range []string{
		`{"spec": {"containers": "s3ntinel"}}`, `{"spec": {"hostname": ["s3ntinel"]}}`,
		`{"spec": {"containers": [{"resources": {"limits": {"cpu": "s3ntinel"}}}]}}`,
		`{"spec": {"activeDeadlineSeconds": "s3ntinel"}}`, `["s3ntinel"]`, `"s3ntinel"`,
	} {
		cfg := kubernetes.Config{Namespace: namespace, ClusterRanges: []string{"10.0.0.0/8"}, PodTemplate: []byte(text)}
		_, err := kubernetes.New(t.Context(), providerName, installation, cfg)
		require.ErrorContains(t, err, "podTemplate", text)
		require.NotContains(t, err.Error(), "s3ntinel", text)
	}
}
