package livefleet

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/egressfleet/egressfleet/testsuite/bench/proxyfarm"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

// CloudProvider is the name of a Process's only provider.
const CloudProvider = "gcp"

// ProcessOptions configures the worker.
type ProcessOptions struct {
	Temporal string // host:port
	Backend  string // Compute Engine endpoint URL
	Heap     string // GOMEMLIMIT, such as "64MiB"; empty means no limit
	Settings string // extra YAML configuration
	// Farm provides the probe target. Without one, the worker sends no probes.
	Farm *proxyfarm.Farm
}

// Process is a running worker and API, with the gcp provider on gcefake.
type Process struct {
	*workerproc.Process
	dir    string
	apiURL string
}

const settings = `installation: %s
providersFile: %s
api: {port: %d}
echo: {port: 0}
temporal: {port: %s}
%s
`

// StartProcess starts bin/worker-static and waits until it is ready. The caller closes it.
func StartProcess(ctx context.Context, o ProcessOptions) (w *Process, err error) {
	w = new(Process)
	if w.dir, err = os.MkdirTemp("", "bench-worker-"); err != nil {
		return nil, err
	}
	if err := w.configure(o); err != nil {
		return nil, errors.Join(err, os.RemoveAll(w.dir))
	}
	if err := w.run(ctx, o); err != nil {
		return nil, errors.Join(err, os.RemoveAll(w.dir))
	}
	return w, nil
}

func (w *Process) configure(o ProcessOptions) error {
	api, err := ports.Take()
	if err != nil {
		return err
	}
	w.apiURL = fmt.Sprintf("http://127.0.0.1:%d", api)
	_, temporal, err := net.SplitHostPort(o.Temporal)
	if err != nil {
		return err
	}
	providers := filepath.Join(w.dir, "providers.yaml")
	return errors.Join(
		os.WriteFile(providers, gcefake.Providers(o.Backend), 0o600),
		os.WriteFile(filepath.Join(w.dir, "worker.yaml"),
			fmt.Appendf(nil, settings, Installation, providers, api, temporal, o.Settings), 0o600))
}

func (w *Process) run(ctx context.Context, o ProcessOptions) (err error) {
	w.Process, err = workerproc.NewProcess(w.dir, "worker", "--config", filepath.Join(w.dir, "worker.yaml"))
	if err != nil {
		return err
	}
	if o.Heap != "" {
		w.Env = append(w.Env, "GOMEMLIMIT="+o.Heap)
	}
	if o.Farm != nil {
		roots := filepath.Join(w.dir, "target.pem")
		if err := o.Farm.WriteCertificate(roots); err != nil {
			return err
		}
		w.Argv = append(w.Argv, "--health-target", o.Farm.Target.Address())
		w.Env = append(w.Env, "SSL_CERT_FILE="+roots)
	}
	return w.Launch(ctx)
}

// Call sends a request to the worker's API, and decodes the JSON response into out.
func (w *Process) Call(ctx context.Context, method, path, body string, out any) error {
	text, err := workerproc.Send(ctx, method, w.apiURL+path, body)
	if err != nil {
		return err
	}
	return json.Unmarshal([]byte(text), out)
}

// Close stops the worker and deletes its files.
func (w *Process) Close() error {
	_, _ = w.Stop()
	return os.RemoveAll(w.dir)
}
