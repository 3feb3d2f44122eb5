package temporalserver

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/egressfleet/egressfleet/testsuite/harness/devserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

const (
	loopback  = "127.0.0.1"
	namespace = "default"
	// retention is the minimum that Temporal accepts.
	retention = 24 * time.Hour
)

// Standalone is a single server on free loopback ports with a SQLite file. It has no custom
// search attributes; the first worker registers them, as in production.
type Standalone struct {
	*program.Program
	Address string // host:port
}

// NewStandalone configures a server with its database and log in dir. It does not start it.
func NewStandalone(dir string) (*Standalone, error) {
	root, err := devserver.Root()
	if err != nil {
		return nil, err
	}
	server := filepath.Join(root, "bin", "temporal-server")
	if _, err := os.Stat(server); err != nil {
		return nil, fmt.Errorf("%w: build it with `make tool-temporal-server`", err)
	}
	// A single connection, as SQLite has a single writer.
	store := fmt.Sprintf("{pluginName: sqlite, databaseName: %q, connectAddr: localhost, connectProtocol: tcp, "+
		"connectAttributes: {cache: private, setup: true, journal_mode: wal, synchronous: 1}, "+
		"maxConns: 1, maxIdleConns: 1, maxConnLifetime: 1h}", filepath.Join(dir, "temporal.db"))
	c := Config{Host: loopback, First: loopback, Shards: 1, Main: store, Visibility: store}
	for n := range c.Ports.RPC {
		var rpcErr, membershipErr error
		c.Ports.RPC[n], rpcErr = ports.Take()
		c.Ports.Membership[n], membershipErr = ports.Take()
		if err := errors.Join(rpcErr, membershipErr); err != nil {
			return nil, err
		}
	}
	args, err := c.Write(dir, "temporal")
	if err != nil {
		return nil, err
	}
	temporal := program.New(dir, "temporal-server", append([]string{server}, args...)...)
	temporal.Env = Env()
	return &Standalone{
		Program: temporal,
		Address: net.JoinHostPort(loopback, strconv.Itoa(c.Ports.RPC[0])),
	}, nil
}

// Open starts the server, creates the default namespace and waits until it is usable. On success
// the caller must stop the server.
func (s *Standalone) Open(ctx context.Context) error {
	if err := s.Start(); err != nil {
		return err
	}
	err := s.WaitUntil(ctx, program.StartTimeout, func(ctx context.Context) error {
		err := CheckNamespace(ctx, s.Address, namespace)
		if _, unknown := errors.AsType[*serviceerror.NamespaceNotFound](err); unknown {
			return errors.Join(err, s.createNamespace(ctx))
		}
		return err
	})
	if err != nil {
		_ = s.Kill()
	}
	return err
}

func (s *Standalone) createNamespace(ctx context.Context) error {
	c, err := client.NewNamespaceClient(client.Options{HostPort: s.Address, Logger: devserver.Quiet()})
	if err != nil {
		return err
	}
	defer c.Close()
	err = c.Register(ctx, &workflowservice.RegisterNamespaceRequest{
		Namespace: namespace, WorkflowExecutionRetentionPeriod: durationpb.New(retention),
	})
	if _, exists := errors.AsType[*serviceerror.NamespaceAlreadyExists](err); exists {
		return nil // the namespace has not reached every service yet
	}
	return err
}
