package gcp_test

import (
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// tokenRecorder collects the bearer tokens that requests carry.
type tokenRecorder struct {
	mu     sync.Mutex
	tokens map[string]bool
}

func (c *tokenRecorder) wrap(next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		_, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
		c.mu.Lock()
		c.tokens[token] = true
		c.mu.Unlock()
		next.ServeHTTP(w, r)
	}
}

func TestWireLog_LogsEveryRequestWithoutSecrets(t *testing.T) {
	t.Parallel()
	const userData = "#cloud-config\npassword: s3ntinel-user-data\n"
	tracer := sdktrace.NewTracerProvider().Tracer("test")
	for _, traced := range []bool{true, false} {
		f := newFixture(t, managedFirewall)
		recorder := &tokenRecorder{tokens: map[string]bool{}}
		restore := f.gateway.override(recorder.wrap(f.cloud))
		var logs strings.Builder
		ctx := providers.WithLogger(t.Context(),
			slog.New(slog.NewTextHandler(&logs, &slog.HandlerOptions{Level: providers.LevelWire})))
		if traced {
			ctx, _ = tracer.Start(ctx, "provider.create")
		}
		callAll := func() {
			id, err := f.Create(ctx, request(func(r *providers.CreateRequest) { r.CloudInit = []byte(userData) }))
			fmt.Fprintln(&logs, "error:", err)
			_, err = f.Get(ctx, id)
			fmt.Fprintln(&logs, "error:", err)
			_, err = f.ListByTag(ctx)
			fmt.Fprintln(&logs, "error:", err)
			fmt.Fprintln(&logs, "error:", f.Delete(ctx, id))
		}
		before := len(f.cloud.Calls())
		callAll()
		f.check(ctx)
		calls := len(f.cloud.Calls()) - before
		require.Equal(t, calls, strings.Count(logs.String(), `msg="gcp request"`))
		require.Equal(t, calls, strings.Count(logs.String(), `msg="gcp response"`))
		require.Contains(t, logs.String(), "method=POST resource=projects/"+project+"/zones/"+zoneA+"/instances")
		require.Contains(t, logs.String(), "status=200")
		for _, name := range []string{"get-401", "get-403-rateLimit-read", "get-502-html"} {
			remove := f.cloud.Inject(gcefake.Fault{Answer: gcefake.Captured(name)})
			callAll()
			remove()
		}
		restore()
		reconnect := f.gateway.override(dropConnection)
		callAll()
		reconnect()
		require.Contains(t, logs.String(), `msg="gcp request failed"`)
		delete(recorder.tokens, "")
		require.NotEmpty(t, recorder.tokens, "no tokens were recorded")
		for token := range recorder.tokens {
			require.NotContains(t, logs.String(), token)
			require.NotContains(t, logs.String(), token[strings.LastIndexByte(token, '.')+1:], "token signature")
		}
		require.NotContains(t, logs.String(), "s3ntinel")
		require.NotContains(t, logs.String(), base64.StdEncoding.EncodeToString([]byte(userData))[:20])
		require.NotContains(t, logs.String(), "Authorization")
		require.NotContains(t, logs.String(), strings.Split(privateKey(), "\n")[1])
	}
}

func TestGoogleClient_IgnoresLoggingEnvironment(t *testing.T) {
	t.Setenv("GOOGLE_SDK_GO_LOGGING_LEVEL", "debug")
	file, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
	require.NoError(t, err)
	before := os.Stderr
	os.Stderr = file
	f := newFixture(t)
	os.Stderr = before
	_, err = f.Create(t.Context(), request(func(r *providers.CreateRequest) { r.CloudInit = []byte("s3ntinel!") }))
	require.NoError(t, err)
	_, err = f.ListByTag(t.Context())
	require.NoError(t, err)
	f.check(t.Context())
	require.NoError(t, file.Close())
	output, err := os.ReadFile(file.Name())
	require.NoError(t, err)
	require.Empty(t, string(output))
}
