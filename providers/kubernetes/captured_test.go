package kubernetes_test

import (
	"context"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	corev1 "k8s.io/api/core/v1"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kubernetes"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubeapi"
)

// The Pod that the captured responses refer to.
const (
	capturedName      = "proxy-aaaaaaaaaaaaaaaa"
	capturedNamespace = "proxies"
	capturedID        = capturedNamespace + "/" + capturedName
)

// capturedResponse is a response from an API server or a gateway.
type capturedResponse struct {
	Name, Op string
	Status   int
	Headers  map[string]string
	Body     json.RawMessage // a JSON body
	Text     string          // any other body
	Class    providers.Class // empty if the operation succeeds
}

func (r capturedResponse) fault() kubeapi.Fault {
	body := []byte(r.Text)
	if r.Body != nil {
		body = r.Body
	}
	return kubeapi.Only(r.Op, "pods", kubeapi.Body(r.Status, r.Headers, body))
}

func load(t *testing.T, file string, into any) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("testdata", file))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, into))
}

// newCapturedFixture uses only capturedNamespace.
func newCapturedFixture(t *testing.T) *fixture {
	t.Helper()
	return newFixture(t, func(cfg *kubernetes.Config) { cfg.Namespace, cfg.MachineTypes = capturedNamespace, nil })
}

func capturedRequest() providers.CreateRequest {
	req := request("u")
	req.Name = capturedName
	return req
}

// run performs op on the captured Pod.
func (f *fixture) run(ctx context.Context, op string) error {
	var err error
	switch op {
	case providers.OpCreate:
		_, err = f.Create(ctx, capturedRequest())
	case providers.OpGet:
		_, err = f.Get(ctx, capturedID)
	case providers.OpDelete:
		err = f.Delete(ctx, capturedID)
	default:
		_, err = f.ListByTag(ctx)
	}
	return err
}

func TestCapturedResponses(t *testing.T) {
	t.Parallel()
	var responses []capturedResponse
	load(t, "responses.json", &responses)
	for _, r := range responses {
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			f := newCapturedFixture(t)
			// Limit how long client-go honours Retry-After.
			if r.Headers["Retry-After"] != "" {
				kubernetes.SetCallTimeout(f.Provider.(*kubernetes.Provider), 2*time.Second)
			}
			if r.Op == providers.OpDelete {
				pod := markedPod(capturedRequest())
				pod.Namespace = capturedNamespace
				f.server.Put(t, kubeapi.PodIn(capturedNamespace, capturedName), pod)
			}
			f.server.Break(r.fault())
			err := f.run(t.Context(), r.Op)
			if r.Class == "" {
				require.NoError(t, err)
				return
			}
			require.ErrorIs(t, err, r.Class)
			require.Equal(t, r.Class, providers.ClassOf(err))
			require.ErrorContains(t, err, providerName+": "+r.Op)
		})
	}
}

func TestCapturedResponses_NoFalseNotFound(t *testing.T) {
	t.Parallel()
	var responses []capturedResponse
	load(t, "responses.json", &responses)
	for _, r := range responses {
		if r.Class == "" || r.Class == providers.ErrNotFound || r.Headers["Retry-After"] != "" {
			continue
		}
		t.Run(r.Name, func(t *testing.T) {
			t.Parallel()
			f := newCapturedFixture(t)
			r.Op = "get"
			f.server.Break(r.fault())
			for _, op := range []string{providers.OpCreate, providers.OpGet, providers.OpDelete} {
				err := f.run(t.Context(), op)
				require.NotErrorIs(t, err, providers.ErrNotFound, op)
			}
		})
	}
}

func TestCall_HonoursRetryAfter(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id, err := f.Create(t.Context(), request("u"))
	require.NoError(t, err)
	busy := kubeapi.Body(http.StatusTooManyRequests, map[string]string{"Retry-After": "1"}, []byte("Too many requests"))
	f.server.Break(kubeapi.Only("get", "pods", kubeapi.Once(busy)))
	before := len(f.server.Calls())
	_, err = f.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, []string{"get pods", "get pods"}, f.server.Calls()[before:])
}

func TestCall_TimeoutAfter429IsQuotaExceeded(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	kubernetes.SetCallTimeout(f.Provider.(*kubernetes.Provider), 2*time.Second)
	busy := kubeapi.Body(http.StatusTooManyRequests, map[string]string{"Retry-After": "30"}, []byte("Too many requests"))
	f.server.Break(kubeapi.Only("get", "pods", busy))
	_, err := f.Get(t.Context(), namespace+"/proxy-x")
	require.ErrorIs(t, err, providers.ErrQuotaExceeded)
	require.ErrorContains(t, err, "retry after 30s")
}

func TestCapturedPods(t *testing.T) {
	t.Parallel()
	var pods []struct {
		Name, Reason, IP string
		State            providers.State
		Pod              json.RawMessage
	}
	load(t, "pods.json", &pods)
	f := newCapturedFixture(t)
	for _, c := range pods {
		t.Run(c.Name, func(t *testing.T) {
			restore := f.server.Break(kubeapi.Body(http.StatusOK, map[string]string{"Content-Type": "application/json"}, c.Pod))
			defer restore()
			var pod corev1.Pod
			require.NoError(t, json.Unmarshal(c.Pod, &pod))
			found, err := f.Get(t.Context(), capturedID)
			require.NoError(t, err)
			require.Equal(t, c.State, found.State)
			require.Equal(t, c.IP, found.IP)
			if c.Reason == "" {
				require.Empty(t, found.Reason)
			}
			require.Contains(t, found.Reason, c.Reason)
			require.Equal(t, pod.Labels[providers.MarkUID], found.UID)
			require.Equal(t, pod.CreationTimestamp.UTC(), found.CreatedAt)
		})
	}
}
