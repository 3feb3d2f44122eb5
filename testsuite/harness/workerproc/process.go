// Package workerproc runs the real worker for benchmarks and chaos scenarios. Those are commands, so unlike fleettest,
// it returns errors.
package workerproc

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const (
	maxExcerpt   = 2000 // bytes of a response quoted in an error
	maxIdleConns = 64   // connection churn would distort the worker's descriptor count
)

// Process is bin/worker-static in any role.
type Process struct {
	*program.Program
	MetricsURL string
}

// NewProcess returns an unstarted process that logs to name.log in dir.
func NewProcess(dir, name string, args ...string) (*Process, error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	port, err := ports.Take()
	if err != nil {
		return nil, err
	}
	p := program.New(dir, name, filepath.Join(root, "bin", "worker-static"), "--metrics-port", strconv.Itoa(port))
	p.Argv = append(p.Argv, args...)
	p.Env = []string{"HOME=" + dir} // ignore the user's Temporal configuration
	return &Process{Program: p, MetricsURL: "http://127.0.0.1:" + strconv.Itoa(port)}, nil
}

// Launch starts the process and waits until it is ready. If it succeeds, the caller must stop it.
func (p *Process) Launch(ctx context.Context) error {
	if err := p.Start(); err != nil {
		return err
	}
	err := p.WaitUntil(ctx, program.StartTimeout, p.Ready)
	if err != nil {
		_ = p.Kill()
	}
	return err
}

// Ready returns an error unless /readyz succeeds.
func (p *Process) Ready(ctx context.Context) error {
	_, err := Send(ctx, http.MethodGet, p.MetricsURL+"/readyz", "")
	return err
}

// Usage returns the process's current resource usage.
func (p *Process) Usage() (usage.Usage, error) { return usage.Of(p.PID()) }

// Descriptors returns the number of open file descriptors.
func (p *Process) Descriptors() (int, error) { return usage.Descriptors(p.PID()) }

// Metrics returns the values of the named series, in the same order. A name includes its labels.
func (p *Process) Metrics(ctx context.Context, names ...string) ([]float64, error) {
	text, err := p.Scrape(ctx)
	if err != nil {
		return nil, err
	}
	values := make([]float64, len(names))
	for i, name := range names {
		if values[i], err = metric(text, name); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// Scrape returns the process's metrics in the text format.
func (p *Process) Scrape(ctx context.Context) (string, error) {
	text, err := Send(ctx, http.MethodGet, p.MetricsURL+"/metrics", "")
	if err != nil {
		return "", errors.Join(err, p.Alive())
	}
	return text, nil
}

func metric(text, name string) (float64, error) {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) == 2 && fields[0] == name {
			return strconv.ParseFloat(fields[1], 64)
		}
	}
	return 0, fmt.Errorf("/metrics has no %s", name)
}

var client = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: maxIdleConns}}

// StatusError is an HTTP response with a status of 300 or above.
type StatusError struct {
	Request string
	Status  int
	Text    string
}

func (e *StatusError) Error() string { return fmt.Sprintf("%s: %d: %s", e.Request, e.Status, e.Text) }

// Send makes a request with a JSON body, and returns the body of the response.
func Send(ctx context.Context, method, url, body string) (string, error) {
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
