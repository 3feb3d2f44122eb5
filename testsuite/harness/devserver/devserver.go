// Package devserver runs the Temporal development server built from tools/temporal.
package devserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/testsuite"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/testcache"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

// Server is an in-memory development server on a free loopback port.
type Server struct {
	Address string // host:port
	CLI     string // path of the temporal command
	dev     *testsuite.DevServer
}

// noVersionCheck is the dynamic setting that keeps a server from contacting Temporal's makers.
const noVersionCheck = "frontend.enableServerVersionCheck=false"

// cacheAttributes is the dynamic setting that turns on the cache of search attributes, as `up` does. Without it the
// server reads its database again for every row that it lists.
const cacheAttributes = "system.forceSearchAttributesCacheRefreshOnRead=false"

// OnePartition returns the arguments for a server whose workers keep the SDK's default number of pollers, as those of
// package inprocess do.
//
// By default, a task queue has four partitions, and a poll that finds its own empty is passed on to their root. But a
// poll stays for its whole minute in a partition whose oldest task has waited over five seconds, even if that task has
// just gone to another poll. Such a worker has only one poll for the workflows that it has not cached, so after a
// restart, they can stand still for that minute. The real worker starts with five.
func OnePartition() []string {
	return []string{
		"--dynamic-config-value", "matching.numTaskqueueReadPartitions=1",
		"--dynamic-config-value", "matching.numTaskqueueWritePartitions=1",
	}
}

// Start starts a server with the fleet's search attributes registered. args are passed to
// `temporal server start-dev`. The caller must call Stop.
func Start(ctx context.Context, args ...string) (*Server, error) {
	return start(ctx, append(searchAttributeFlags(), args...))
}

// StartBare is like Start but registers no search attributes, and does not cache them.
func StartBare(ctx context.Context) (*Server, error) { return start(ctx, nil) }

func start(ctx context.Context, args []string) (*Server, error) {
	cli, err := CLI()
	if err != nil {
		return nil, err
	}
	port, err := ports.Take()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, program.StartTimeout)
	defer cancel()
	dev, err := testsuite.StartDevServer(ctx, testsuite.DevServerOptions{
		ExistingPath:  cli,
		ClientOptions: &client.Options{HostPort: address(port), Logger: Quiet()},
		LogLevel:      "error",
		Stdout:        io.Discard, Stderr: io.Discard,
		ExtraArgs: append([]string{"--dynamic-config-value", noVersionCheck}, args...),
	})
	if err != nil {
		return nil, fmt.Errorf("starting %s: %w", cli, err)
	}
	return &Server{Address: dev.FrontendHostPort(), CLI: cli, dev: dev}, nil
}

func address(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

// Stop stops the server.
func (s *Server) Stop() error { return s.dev.Stop() }

// Root returns the module's root directory.
//
// Every suite finds its programs and their sources from here, so Root also ties the test's cached result to them.
func Root() (string, error) {
	dir, err := os.Getwd()
	for err == nil {
		if _, statErr := os.Stat(filepath.Join(dir, "go.mod")); statErr == nil {
			testcache.Depend(dir)
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			err = errors.New("no go.mod in the working directory or its parents")
		}
		dir = parent
	}
	return "", err
}

// Quiet returns a logger that discards everything, since suites cause errors on purpose.
func Quiet() log.Logger { return nopLogger{} }

type nopLogger struct{}

func (nopLogger) Debug(string, ...any) {}
func (nopLogger) Info(string, ...any)  {}
func (nopLogger) Warn(string, ...any)  {}
func (nopLogger) Error(string, ...any) {}

func searchAttributeFlags() []string {
	args := []string{"--dynamic-config-value", cacheAttributes}
	for _, key := range proxy.SearchAttributes() {
		args = append(args, "--search-attribute", key.GetName()+"="+key.GetValueType().String())
	}
	return args
}
