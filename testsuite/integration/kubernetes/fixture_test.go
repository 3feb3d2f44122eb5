//go:build integration && linux

package kubernetes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/kubelab"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// world is the built worker on a Temporal server, with a provider whose Pods are real.
type world struct {
	t   *testing.T
	api string // URL
	log string // path
}

const providersFile = `providers:
- name: kubernetes
  type: kubernetes
  kubernetes:
    kubeconfig: %s
    namespace: %s
    image: %s
    clusterRanges: [%s, %s]
`

func newWorld(t *testing.T, c *kubelab.Cluster, namespace string) *world {
	t.Helper()
	server, err := devserver.Start(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Stop() })
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	var port [3]int
	for i := range port {
		port[i], err = ports.Take()
		require.NoError(t, err)
	}
	require.NoError(t, kubelab.WriteKubeconfig(file("kubeconfig"), c.Config(user)))
	for name, text := range map[string]string{
		"providers.yaml": fmt.Sprintf(providersFile, file("kubeconfig"), namespace, kubelab.SquidImage,
			kubelab.NodeRange, kubelab.PodRange),
		"worker.yaml": fmt.Sprintf("installation: %s\nsteadyPoll: 1s\nprovidersFile: %s\n"+
			"api: {port: %d}\nmetrics: {port: %d}\necho: {port: %d, certificate: %s}\n",
			installation, file("providers.yaml"), port[0], port[1], port[2], file("echo.pem")),
	} {
		require.NoError(t, os.WriteFile(file(name), []byte(text), 0o600))
	}
	w := &world{t: t, api: fmt.Sprintf("http://127.0.0.1:%d", port[0]), log: file("worker.log")}
	w.start(file("worker.yaml"), server.Address)
	return w
}

// start runs the worker until the end of the test, and waits until it is ready.
func (w *world) start(config, temporal string) {
	w.t.Helper()
	root, err := devserver.Root()
	require.NoError(w.t, err)
	out, err := os.Create(w.log)
	require.NoError(w.t, err)
	worker := exec.Command(filepath.Join(root, "bin", "worker"), "--config", config)
	worker.Dir, worker.Stdout, worker.Stderr = filepath.Dir(config), out, out
	worker.Env = append(os.Environ(), "TEMPORAL_ADDRESS="+temporal)
	require.NoError(w.t, worker.Start())
	w.t.Cleanup(func() {
		_ = worker.Process.Kill()
		_ = worker.Wait()
		_ = out.Close()
		if text, err := os.ReadFile(w.log); err == nil && w.t.Failed() {
			w.t.Logf("the worker: %s", text[max(0, len(text)-16<<10):])
		}
	})
	require.Eventually(w.t, func() bool {
		status, _ := w.call(http.MethodGet, "/readyz", nil)
		return status == http.StatusOK
	}, timeout, tick)
}

// call returns status and body; status 0 when nobody listens.
func (w *world) call(method, path string, body any) (int, []byte) {
	raw, err := json.Marshal(body)
	require.NoError(w.t, err)
	req, err := http.NewRequestWithContext(w.t.Context(), method, w.api+path, bytes.NewReader(raw))
	require.NoError(w.t, err)
	req.Header.Set("Content-Type", "application/json")
	c := &http.Client{Timeout: 15 * time.Second}
	res, err := c.Do(req)
	if err != nil {
		return 0, []byte(err.Error())
	}
	defer func() { _ = res.Body.Close() }()
	out, err := io.ReadAll(res.Body)
	require.NoError(w.t, err)
	return res.StatusCode, out
}

// callWithRetry retries a request that times out on a busy machine. If retried is true, an
// earlier attempt may have taken effect.
func (w *world) callWithRetry(method, path string, body any) (status int, response []byte, retried bool) {
	w.t.Helper()
	tries := 0
	require.Eventually(w.t, func() bool {
		tries++
		status, response = w.call(method, path, body)
		return status != 0 && status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout
	}, timeout, tick, "no response to %s %s", method, path)
	return status, response, tries > 1
}

func path(name string) string { return "/v1/namespaces/default/proxies/" + name }

func (w *world) apply(name string, placement v1.Placement) {
	w.t.Helper()
	spec := v1.ProxySpec{Provider: providerName, Port: proxyPort, Placement: placement}
	status, body, retried := w.callWithRetry(http.MethodPut, path(name), map[string]any{"spec": spec})
	if retried && status == http.StatusOK {
		return
	}
	require.Equal(w.t, http.StatusCreated, status, string(body))
}

// get returns a Proxy; one that cannot be read is empty.
func (w *world) get(name string) (p v1.Proxy) {
	if status, body := w.call(http.MethodGet, path(name), nil); status == http.StatusOK {
		require.NoError(w.t, json.Unmarshal(body, &p))
	}
	return p
}

// running waits until a proxy runs.
func (w *world) running(name string) (p v1.Proxy) {
	w.t.Helper()
	require.Eventually(w.t, func() bool {
		p = w.get(name)
		return p.Status.Phase == v1.PhaseRunning && p.Status.IP != ""
	}, timeout, tick, "%s does not run", name)
	return p
}

// remove deletes proxies and waits until they are gone.
func (w *world) remove(names ...string) {
	w.t.Helper()
	for _, name := range names {
		status, body, retried := w.callWithRetry(http.MethodDelete, path(name), nil)
		if retried && status == http.StatusNotFound {
			continue
		}
		require.Equal(w.t, http.StatusAccepted, status, string(body))
	}
	for _, name := range names {
		require.Eventually(w.t, func() bool {
			status, _ := w.call(http.MethodGet, path(name), nil)
			return status == http.StatusNotFound
		}, timeout, tick, "%s is still there", name)
	}
}

// reasons returns the reasons of a proxy's events, oldest first.
func (w *world) reasons(name string) (all []string) {
	w.t.Helper()
	status, body, _ := w.callWithRetry(http.MethodGet, path(name)+"/timeline", nil)
	require.Equal(w.t, http.StatusOK, status, string(body))
	var list struct{ Items []v1.Event }
	require.NoError(w.t, json.Unmarshal(body, &list))
	for _, e := range list.Items {
		all = append(all, e.Reason)
	}
	return all
}
