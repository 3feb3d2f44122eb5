package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"time"

	"github.com/temporalio/cli/temporalcli/devserver"
	"go.temporal.io/sdk/worker"
	"go.temporal.io/server/common/authorization"
	"go.temporal.io/server/common/cluster"
	"go.temporal.io/server/common/config"
	"go.temporal.io/server/common/dynamicconfig"
	"go.temporal.io/server/common/headers"
	"go.temporal.io/server/common/log"
	"go.temporal.io/server/common/membership/static"
	"go.temporal.io/server/common/primitives"
	"go.temporal.io/server/temporal"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
)

const loopback = "127.0.0.1"

func addressOf(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }

func listen(ctx context.Context, port int) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp4", addressOf(port))
}

// runServer serves until ctx is done.
func runServer(ctx context.Context, o options) error {
	// The ports come first, so that a second server fails before it touches the database.
	clients, err := listen(ctx, o.port)
	if err != nil {
		return err
	}
	defer clients.Close()
	var browsers net.Listener
	if o.uiPort != 0 {
		if browsers, err = listen(ctx, o.uiPort); err != nil {
			return err
		}
		defer browsers.Close()
	}

	// The server's own workers name their build in each task. Without a name, the SDK hashes this program's 200 MB,
	// which takes as long as the rest of the start.
	worker.SetBinaryChecksum(headers.ServerVersion + versionMark)

	identity, err := newIdentity()
	if err != nil {
		return err
	}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	server, frontend, err := newServer(ctx, o, identity)
	if err != nil {
		return err
	}
	started := make(chan struct{})
	go relayClients(ctx, clients, frontend, identity, started)
	if err := server.Start(); err != nil {
		return fmt.Errorf("starting the server: %w", err)
	}
	close(started)

	if browsers != nil {
		go func() { fail(serveUI(browsers, o)) }()
	}
	fmt.Println("Temporal serves its owner at", clients.Addr())
	<-ctx.Done()

	err = server.Stop()
	if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
		return cause
	}
	return err
}

// newServer returns a server on the database, and the address that its frontend will have. Once ctx is done, the
// server hands out no more tasks.
func newServer(ctx context.Context, o options, identity *identity) (_ temporal.Server, frontend string, _ error) {
	database := databaseConfig(o)
	if err := prepareDatabase(database, o); err != nil {
		return nil, "", err
	}

	// With static hosts, the services open no port for gossip, and two servers never form a cluster.
	services := map[string]config.Service{}
	hosts := map[primitives.ServiceName]static.Hosts{}
	for _, name := range temporal.DefaultServices {
		port := devserver.MustGetFreePort(loopback)
		services[name] = config.Service{RPC: config.RPC{BindOnIP: loopback, GRPCPort: port}}
		hosts[primitives.ServiceName(name)] = static.SingleLocalHost(addressOf(port))
	}
	frontend = hosts[primitives.FrontendService].Self

	const store = "sqlite-default"
	settings := &config.Config{
		Global: config.Global{Membership: config.Membership{
			BroadcastAddress: loopback,
			// Static hosts join nothing, but the server gives its services twice this time to start, and then exits. Its
			// minimum of 15 seconds is too short on a busy machine. The supervisor has a limit of its own.
			MaxJoinDuration: 5 * time.Minute,
		}},
		Persistence: config.Persistence{
			DefaultStore:     store,
			VisibilityStore:  store,
			NumHistoryShards: shards,
			DataStores:       map[string]config.DataStore{store: {SQL: database}},
		},
		ClusterMetadata:     clusterConfig(o),
		DCRedirectionPolicy: config.DCRedirectionPolicy{Policy: "noop"},
		Services:            services,
		PublicClient:        config.PublicClient{HostPort: frontend},
	}
	server, err := temporal.NewServer(
		temporal.WithConfig(settings),
		temporal.ForServices(temporal.DefaultServices),
		temporal.WithStaticHosts(hosts),
		temporal.WithTLSConfigFactory(identity),
		temporal.WithAuthorizer(authorization.NewNoopAuthorizer()), // whoever has the certificate may do anything
		temporal.WithDynamicConfigClient(tuning(o.historyEvents)),
		temporal.WithChainedFrontendGrpcInterceptors(endPolls(ctx)),
		temporal.WithLogger(newLogger()),
	)
	return server, frontend, err
}

// clusterConfig leaves the ID out. The server makes one up for a new database.
func clusterConfig(o options) *cluster.Config {
	return &cluster.Config{
		MasterClusterName:        clusterName,
		CurrentClusterName:       clusterName,
		FailoverVersionIncrement: 10,
		ClusterInformation: map[string]cluster.ClusterInformation{
			clusterName: {Enabled: true, InitialFailoverVersion: 1, RPCAddress: addressOf(o.port)},
		},
	}
}

func tuning(historyEvents int) dynamicconfig.StaticClient {
	return dynamicconfig.StaticClient{
		// By default the server reports to Temporal's makers, to ask them for a newer version.
		dynamicconfig.EnableServerVersionCheck.Key(): false,
		// Each of some 60 task queues, mostly the server's own, would save its position every minute, even if that has not
		// moved. After a crash, a queue offers the tasks since then again, and the server drops those that have run.
		dynamicconfig.MatchingUpdateAckInterval.Key(): 30 * time.Minute,

		dynamicconfig.HistoryCountSuggestContinueAsNew.Key(): historyEvents,

		// The defaults of these are meant for one host of many. The values are those of "server start-dev".
		dynamicconfig.HistoryCacheHostLevelMaxSize.Key():                 8096,
		dynamicconfig.FrontendMaxNamespaceVisibilityRPSPerInstance.Key(): 100,
		dynamicconfig.FrontendPersistenceMaxQPS.Key():                    10_000,
		dynamicconfig.HistoryPersistenceMaxQPS.Key():                     45_000,
	}
}

// newLogger returns a logger of warnings and errors. Unlike the server's own, it writes one line for each, without a
// stack trace, because the supervisor quotes the last lines of the log.
func newLogger() log.Logger {
	format := zap.NewProductionEncoderConfig()
	format.EncodeTime = zapcore.ISO8601TimeEncoder
	core := zapcore.NewCore(zapcore.NewConsoleEncoder(format), zapcore.Lock(os.Stderr), zap.WarnLevel)
	return log.NewZapLogger(zap.New(core))
}
