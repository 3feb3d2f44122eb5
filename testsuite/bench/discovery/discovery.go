// Package discovery measures the discovery endpoint's throughput against nginx serving the same
// bytes, and the cost of refreshing its list.
package discovery

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"syscall"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/loadgen"
	"github.com/egressfleet/egressfleet/testsuite/bench/runner"
)

const (
	maxSize = 10_000
	// connections is the number of closed-loop clients.
	connections = 8
	// A run alternates between the servers for several turns per request kind.
	turnDuration = 500 * time.Millisecond
	turns        = 4
	percentile   = 99
	// generator is the figure for the load generator's own CPU use.
	generator = "generator"
	// cpu is the figure suffix for server CPU time per request, including list refreshes. It is
	// less sensitive to background load than the request rate.
	cpu = " cpu per request"
)

// requestKind is a request for an API path and the equivalent nginx file.
type requestKind struct {
	name, path, file string
	conditional      bool // send If-None-Match with the current ETag
}

var requestKinds = []requestKind{
	{"json", "/v1/discovery", "json", false},
	{"txt", "/v1/discovery?format=txt", "txt", false},
	{"json 304", "/v1/discovery", "json", true},
	{"txt 304", "/v1/discovery?format=txt", "txt", true},
}

// Part returns the throughput benchmark for full and conditional requests.
func Part() runner.Part {
	p := runner.Part{
		Name: "discovery", Description: "request rate and p99 latency, against nginx serving the same bytes",
		Sizes: []int{100, 1000, maxSize}, Open: open,
	}
	for _, kind := range requestKinds {
		p.Figures = append(p.Figures,
			runner.Figure{Name: kind.name, Unit: "1/s"}, runner.Figure{Name: kind.name + " p99", Unit: "ms"},
			runner.Figure{Name: kind.name + cpu, Unit: "us"})
	}
	p.Figures = append(p.Figures, runner.Figure{Name: generator, Unit: "cores"})
	return p
}

// fixture holds both servers.
type fixture struct {
	nginx *nginx
	api   *apiServer
	etags map[string]string // by address and path
}

func open(ctx context.Context, size int) (runner.Fixture, error) {
	api, err := startAPIServer(ctx, size)
	if err != nil {
		return runner.Fixture{}, err
	}
	fx := &fixture{api: api, etags: map[string]string{}}
	files := map[string][]byte{}
	for _, kind := range requestKinds {
		if files[kind.file], err = fx.fetch(ctx, api.address, kind.path); err != nil {
			return runner.Fixture{}, errors.Join(err, fx.close())
		}
	}
	if fx.nginx, err = newNginx(ctx, files); err != nil {
		return runner.Fixture{}, errors.Join(err, fx.close())
	}
	for _, kind := range requestKinds {
		body, err := fx.fetch(ctx, fx.nginx.address, "/"+kind.file)
		if err == nil && len(body) != len(files[kind.file]) {
			err = fmt.Errorf("nginx serves %d bytes of %s, want %d", len(body), kind.file, len(files[kind.file]))
		}
		if err != nil {
			return runner.Fixture{}, errors.Join(err, fx.close())
		}
	}
	return runner.Fixture{Run: fx.run, Close: fx.close}, nil
}

func (fx *fixture) close() error {
	var err error
	if fx.nginx != nil {
		err = fx.nginx.close()
	}
	return errors.Join(err, fx.api.close())
}

// fetch returns a response body and stores its ETag.
func (fx *fixture) fetch(ctx context.Context, address, path string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return nil, err
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET http://%s%s: %s: %.200s", address, path, resp.Status, body)
	}
	fx.etags[address+path] = resp.Header.Get("ETag")
	return body, err
}

func (fx *fixture) run(ctx context.Context, _ int) (runner.Samples, error) {
	samples := runner.Samples{}
	var nginx, api series // totals for the generator figure
	for _, kind := range requestKinds {
		var base, value series
		for turn := range turns {
			err := runner.Alternate(turn,
				func() error { return base.add(ctx, fx.load(kind, fx.nginx.address, "/"+kind.file), fx.nginx.cpuTime) },
				func() error { return value.add(ctx, fx.load(kind, fx.api.address, kind.path), fx.api.cpuTime) })
			if err != nil {
				return nil, err
			}
		}
		samples[kind.name] = runner.Sample{Value: value.rate(), Baseline: base.rate()}
		samples[kind.name+" p99"] = runner.Sample{Value: value.p99(), Baseline: base.p99()}
		samples[kind.name+cpu] = runner.Sample{Value: value.cpuPerRequest(), Baseline: base.cpuPerRequest()}
		nginx.elapsed, nginx.generatorCPU = nginx.elapsed+base.elapsed, nginx.generatorCPU+base.generatorCPU
		api.elapsed, api.generatorCPU = api.elapsed+value.elapsed, api.generatorCPU+value.generatorCPU
	}
	samples[generator] = runner.Sample{Value: api.generatorCPU / api.elapsed, Baseline: nginx.generatorCPU / nginx.elapsed}
	return samples, nil
}

// load returns the load for one turn.
func (fx *fixture) load(kind requestKind, address, path string) loadgen.Load {
	l := loadgen.Load{
		Address: address, Path: path, WantStatus: http.StatusOK, Connections: connections, Duration: turnDuration,
	}
	if kind.conditional {
		l.WantStatus, l.Header = http.StatusNotModified, "If-None-Match: "+fx.etags[address+path]+"\r\n"
	}
	return l
}

// series accumulates the turns of one load.
type series struct {
	latencies             []float64 // seconds
	elapsed, generatorCPU float64   // seconds
	serverCPU             time.Duration
}

func (s *series) add(ctx context.Context, l loadgen.Load, serverCPU func() (time.Duration, error)) error {
	before := selfCPUSeconds()
	cpuBefore, err := serverCPU()
	if err != nil {
		return err
	}
	o, err := l.Run(ctx)
	s.latencies = append(s.latencies, o.Latencies...)
	s.elapsed += o.Elapsed
	s.generatorCPU += selfCPUSeconds() - before
	cpuAfter, cpuErr := serverCPU()
	s.serverCPU += cpuAfter - cpuBefore
	return errors.Join(err, cpuErr)
}

// cpuPerRequest is in microseconds.
func (s *series) cpuPerRequest() float64 {
	return float64(s.serverCPU.Microseconds()) / float64(len(s.latencies))
}

func (s *series) rate() float64 { return float64(len(s.latencies)) / s.elapsed }

// p99 is in milliseconds.
func (s *series) p99() float64 {
	return runner.Percentile(s.latencies, percentile) * float64(time.Second/time.Millisecond)
}

// selfCPUSeconds returns the CPU time used by this process.
func selfCPUSeconds() float64 {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		return 0
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano()).Seconds()
}
