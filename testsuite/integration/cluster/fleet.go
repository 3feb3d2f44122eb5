//go:build linux

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/temporalserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

const (
	installation = "cluster"
	providerName = "gcp"
	deployment   = "egressfleet"
)

func workerHost(n int) string { return "127.0.0." + strconv.Itoa(21+n) }
func apiHost(n int) string    { return "127.0.0." + strconv.Itoa(31+n) }

// processConfig configures a worker or API. All other settings keep their production defaults.
const processConfig = `installation: %s
roles: [%s]
providersFile: %s
temporal: {host: %s, port: %d, namespace: %s}
api: {host: %s, port: 8080}
metrics: {host: %[7]s, port: 9464}
echo: {port: 0}
log: {format: json}
`

// pace returns the operation latencies of the fake Compute Engine.
func pace() gcefake.Pace {
	return gcefake.Pace{
		Running: 500 * time.Millisecond, Staging: 500 * time.Millisecond, Stopping: 300 * time.Millisecond,
		Deprovisioning: 300 * time.Millisecond, Retention: time.Minute,
	}
}

// openCloud serves the backend on loopback.
func (s *suite) openCloud(ctx context.Context) error {
	s.cloud = gcefake.New(gcefake.Options{Pace: pace()})
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	srv := &http.Server{Handler: s.cloud, ReadHeaderTimeout: time.Minute}
	context.AfterFunc(ctx, func() { _ = srv.Close() })
	go func() { _ = srv.Serve(l) }()
	return s.write("providers.yaml", string(gcefake.Providers("http://"+l.Addr().String())))
}

// logFailedTasks logs and counts the workflow tasks that worker n has failed since it started.
// Failures during its shutdown cannot be observed.
func (s *suite) logFailedTasks(ctx context.Context, n int) (total int, err error) {
	_, text, err := send(ctx, request{Method: http.MethodGet, URL: "http://" + workerHost(n) + ":9464/metrics"})
	if err != nil {
		return 0, err
	}
	total, lines, err := temporalserver.FailedTasks(text)
	for _, line := range lines {
		s.logf("%s has failed workflow tasks: %s", s.workers[n].Name, line)
	}
	return total, err
}

// recordFailedTasks must be called before worker n stops. It tolerates failures from the kill
// phase, because a killed server may leave a worker with an incomplete history.
func (s *suite) recordFailedTasks(ctx context.Context, n int) error {
	total, err := s.logFailedTasks(ctx, n)
	if total > s.toleratedFailures[n] {
		s.FailedTasks = append(s.FailedTasks, fmt.Sprintf("%d of %s", total-s.toleratedFailures[n], s.workers[n].Name))
	}
	s.toleratedFailures[n] = 0
	return err
}

// openFleet starts the workers and the APIs.
func (s *suite) openFleet(ctx context.Context) error {
	for n := range replicas {
		for _, p := range []struct {
			role, host string
			dst        **program.Program
		}{{"worker", workerHost(n), &s.workers[n]}, {"api", apiHost(n), &s.apis[n]}} {
			name := p.role + "-" + strconv.Itoa(n+1)
			text := fmt.Sprintf(processConfig, installation, p.role, filepath.Join(s.dir, "providers.yaml"),
				frontends, frontendPort, temporalNamespace, p.host)
			if err := s.write(name+".yaml", text); err != nil {
				return err
			}
			*p.dst = program.New(s.dir, name, s.binPath("egressfleet-worker"), "--config", filepath.Join(s.dir, name+".yaml"))
		}
	}
	return s.startFleet(ctx)
}

// startFleet starts the workers and the APIs, one after the other, and waits for each.
func (s *suite) startFleet(ctx context.Context) error {
	for n := range replicas {
		if err := startReady(ctx, s.workers[n], workerHost(n)); err != nil {
			return err
		}
		if err := startReady(ctx, s.apis[n], apiHost(n)); err != nil {
			return err
		}
	}
	return nil
}

func startReady(ctx context.Context, p *program.Program, host string) error {
	worker := workerproc.Process{Program: p, MetricsURL: "http://" + host + ":9464"}
	return worker.Launch(ctx)
}
