// Package temporalconn is the connection to Temporal that the roles of a worker share.
//
// A Conn exists before Temporal has been reached, so that the API and the gateway can serve during an outage. Its calls
// fail at once until Open, except for those of Await and Prepare.
package temporalconn

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/interceptor"
	"go.temporal.io/sdk/log"
	"go.temporal.io/sdk/worker"
	"google.golang.org/grpc"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
)

// Options are the dependencies of a Conn.
type Options struct {
	Server       config.Server
	Installation string
	Keys         *codec.Ring
	// DialTimeout is how long to wait for Temporal, and then again for its namespace. The default is one minute.
	DialTimeout time.Duration
	// OutlastOutage removes the limit on the wait for Temporal. It is for a gateway, whose exit would cut its tunnels.
	OutlastOutage bool
	// Providers have their series of metrics from the start.
	Providers []string

	Traces  *tracing.Traces // nil if tracing is disabled
	Metrics prometheus.Registerer
	Log     *slog.Logger
}

// Conn is a connection to Temporal.
type Conn struct {
	Client client.Client
	Fleet  *fleet.Client
	// Interceptors are for the workers of Client.
	Interceptors []interceptor.WorkerInterceptor

	opts Options
	gate *startupGate
}

// New returns a Conn, which connects on the first call that passes its gate.
func New(opts Options) (*Conn, error) {
	opts.DialTimeout = cmp.Or(opts.DialTimeout, defaultDialTimeout)
	// Histories name the build that has run each task. Without a name, the SDK hashes the whole program, and so delays
	// the first task by a third of a second.
	worker.SetBinaryChecksum(telemetry.Version())

	gate := new(startupGate)
	options := &opts.Server.Options
	options.Logger = log.NewStructuredLogger(opts.Log)
	// Requests are small, and each active compressor costs 0.8 MiB.
	options.ConnectionOptions.GrpcCompression = &client.GrpcCompressionNone{}
	options.ConnectionOptions.DialOptions = append(options.ConnectionOptions.DialOptions,
		grpc.WithChainUnaryInterceptor(gate.intercept), config.EscapeWorkflowIDs())
	opts.Keys.Secure(options)
	interceptors, err := addTracing(options, opts.Traces)
	if err != nil {
		return nil, err
	}
	if err := addMetrics(options, opts); err != nil {
		return nil, err
	}
	temporal, err := client.NewLazyClient(*options)
	if err != nil {
		return nil, fmt.Errorf("temporal at %s (%s): %w", options.HostPort, opts.Server.From, err)
	}
	return &Conn{
		Client:       temporal,
		Fleet:        fleet.New(temporal, opts.Installation, fleet.WithDataConverter(options.DataConverter)),
		Interceptors: interceptors,
		opts:         opts,
		gate:         gate,
	}, nil
}

// Namespace returns the Temporal namespace, which the environment may have overridden.
func (c *Conn) Namespace() string { return c.opts.Server.Options.Namespace }

// Await waits until Temporal accepts a connection. It does not try c.Client's own, because
// gRPC would then back off, and could notice Temporal's arrival many seconds late.
func (c *Conn) Await(ctx context.Context) error {
	timeout := c.opts.DialTimeout
	if c.opts.OutlastOutage {
		timeout = math.MaxInt64
	}
	trial, err := dial(asStartupCall(ctx), c.opts.Server, timeout, c.opts.Log)
	if err != nil {
		return err
	}
	trial.Close()
	c.opts.Log.Info("connected to Temporal", slog.String("address", c.opts.Server.Options.HostPort),
		slog.String("namespace", c.Namespace()), slog.String("source", c.opts.Server.From))
	return nil
}

// Open lets every call through.
func (c *Conn) Open() { c.gate.isOpen.Store(true) }

// Close ends the connection.
func (c *Conn) Close() error {
	c.Client.Close()
	return nil
}
