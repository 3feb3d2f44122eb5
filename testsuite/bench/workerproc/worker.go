// Package workerproc runs the release worker binary as a subprocess, with the gcp provider on
// gcefake. It applies no cgroup limit; testsuite/integration/memory does.
package workerproc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/pause"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const (
	// Provider is the name of the worker's only provider.
	Provider = "gcp"

	startTimeout = 2 * time.Minute
	stopTimeout  = time.Minute
	pollInterval = 100 * time.Millisecond
	maxExcerpt   = 2000 // bytes of a log or response quoted in an error
	maxIdleConns = 64   // connection churn would distort the worker's descriptor count
)

// Options configures the worker.
type Options struct {
	Temporal string // host:port
	Backend  string // Compute Engine endpoint URL
	Heap     string // GOMEMLIMIT, such as "64MiB"; empty means no limit
	Settings string // extra YAML configuration
}

// Worker is a running worker process.
type Worker struct {
	APIURL, MetricsURL string
	dir                string
	cmd                *exec.Cmd
	exited             chan struct{}
}

const settings = `installation: %s
providersFile: %s
api: {port: %d}
metrics: {port: %d}
echo: {port: 0}
temporal: {port: %s}
%s
`

// Start starts bin/worker-static and waits until it is ready. The caller closes it.
func Start(ctx context.Context, o Options) (w *Worker, err error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	w = &Worker{exited: make(chan struct{})}
	if w.dir, err = os.MkdirTemp("", "bench-worker-"); err != nil {
		return nil, err
	}
	if err := w.configure(o); err != nil {
		return nil, errors.Join(err, os.RemoveAll(w.dir))
	}
	if err := w.run(filepath.Join(root, "bin", "worker-static"), o.Heap); err != nil {
		return nil, errors.Join(err, os.RemoveAll(w.dir))
	}
	if err := w.waitReady(ctx); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

func (w *Worker) configure(o Options) error {
	api, err := ports.Take()
	if err != nil {
		return err
	}
	metrics, err := ports.Take()
	if err != nil {
		return err
	}
	_, temporal, err := net.SplitHostPort(o.Temporal)
	if err != nil {
		return err
	}
	w.APIURL, w.MetricsURL = "http://127.0.0.1:"+strconv.Itoa(api), "http://127.0.0.1:"+strconv.Itoa(metrics)
	providers := filepath.Join(w.dir, "providers.yaml")
	return errors.Join(
		os.WriteFile(providers, gcefake.Providers(o.Backend), 0o600),
		os.WriteFile(filepath.Join(w.dir, "worker.yaml"),
			fmt.Appendf(nil, settings, livefleet.Installation, providers, api, metrics, temporal, o.Settings), 0o600))
}

func (w *Worker) run(program, heap string) error {
	out, err := os.Create(filepath.Join(w.dir, "log"))
	if err != nil {
		return err
	}
	defer func() { _ = out.Close() }()
	file := filepath.Join(w.dir, "worker.yaml")
	w.cmd = exec.Command(program, "--config", file) //nolint:gosec,noctx // stopped by Close
	w.cmd.Stdout, w.cmd.Stderr = out, out
	w.cmd.Env = []string{"HOME=" + w.dir} // ignore the user's Temporal configuration
	if heap != "" {
		w.cmd.Env = append(w.cmd.Env, "GOMEMLIMIT="+heap)
	}
	if err := w.cmd.Start(); err != nil {
		return err
	}
	go func() {
		defer close(w.exited)
		_ = w.cmd.Wait()
	}()
	return nil
}

func (w *Worker) waitReady(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		_, err := w.send(ctx, http.MethodGet, w.MetricsURL+"/readyz", "")
		if err == nil {
			return nil
		}
		if exitErr := w.Alive(); exitErr != nil {
			return exitErr
		}
		if pause.For(ctx, pollInterval) != nil {
			return fmt.Errorf("the worker is not ready: %w", err)
		}
	}
}

// Alive returns an error if the worker has exited.
func (w *Worker) Alive() error {
	select {
	case <-w.exited:
		text, _ := os.ReadFile(filepath.Join(w.dir, "log"))
		return fmt.Errorf("worker exited (%s); end of its log:\n%s", w.cmd.ProcessState,
			text[max(0, len(text)-maxExcerpt):])
	default:
		return nil
	}
}

// Close stops the worker and deletes its files.
func (w *Worker) Close() error {
	_ = w.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-w.exited:
	case <-time.After(stopTimeout):
		_ = w.cmd.Process.Kill()
		<-w.exited
	}
	return os.RemoveAll(w.dir)
}

// Usage returns the process's current resource usage.
func (w *Worker) Usage() (usage.Usage, error) { return usage.Of(w.cmd.Process.Pid) }

// CacheSize returns the sticky cache size that the worker logged at startup.
func (w *Worker) CacheSize() (int, error) {
	text, err := os.ReadFile(filepath.Join(w.dir, "log"))
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(text) {
		var entry struct{ WorkflowsKept int }
		if json.Unmarshal(line, &entry) == nil && entry.WorkflowsKept != 0 {
			return entry.WorkflowsKept, nil
		}
	}
	return 0, errors.New("the worker's log has no workflowsKept")
}

// Descriptors returns the number of open file descriptors.
func (w *Worker) Descriptors() (int, error) {
	all, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(w.cmd.Process.Pid), "fd"))
	return len(all), err
}

// Metrics returns the values of the named unlabelled metrics, in the same order.
func (w *Worker) Metrics(ctx context.Context, names ...string) ([]float64, error) {
	text, err := w.send(ctx, http.MethodGet, w.MetricsURL+"/metrics", "")
	if err != nil {
		return nil, errors.Join(err, w.Alive())
	}
	values := make([]float64, len(names))
	for i, name := range names {
		if values[i], err = metric(text, name); err != nil {
			return nil, err
		}
	}
	return values, nil
}

func metric(text, name string) (float64, error) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] == name {
			return strconv.ParseFloat(fields[1], 64)
		}
	}
	return 0, fmt.Errorf("/metrics has no %s", name)
}

// Request calls the API and returns the body, and a *StatusError if the call was unsuccessful.
func (w *Worker) Request(ctx context.Context, method, path, body string) (string, error) {
	return w.send(ctx, method, w.APIURL+path, body)
}

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: maxIdleConns}}

// StatusError is an HTTP response with a status of 300 or above.
type StatusError struct {
	Request string
	Status  int
	Text    string
}

func (e *StatusError) Error() string { return fmt.Sprintf("%s: %d: %s", e.Request, e.Status, e.Text) }

func (w *Worker) send(ctx context.Context, method, url, body string) (string, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(r)
	if err != nil {
		return "", err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode >= http.StatusMultipleChoices {
		err = &StatusError{method + " " + url, resp.StatusCode, string(text[:min(len(text), maxExcerpt)])}
	}
	return string(text), err
}
