package worker

import (
	"context"
	"log/slog"
	"os"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel"

	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/internal/telemetry/tracing"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
	"github.com/egressfleet/egressfleet/worker/internal/problems"
)

// base is what every worker has, whatever its roles.
type base struct {
	life           *lifecycle.Process
	log            *slog.Logger
	traces         *tracing.Traces // nil if tracing is disabled
	metrics        *prometheus.Registry
	metricsAddress string
	problems       *problems.List
	files          *followed.Files
}

// openBase starts tracing and the server of the metrics and probes. Being first, they stop last.
func openBase(
	ctx context.Context, cfg config.Config, opts Options, life *lifecycle.Process, log *slog.Logger,
) (base, error) {
	traces := openTraces(ctx, life, log)

	l, err := life.Listen(ctx, cfg.Metrics, "metrics", config.EnvMetricsPort)
	if err != nil {
		return base{}, err
	}
	metrics := telemetry.NewRegistry()
	handler := telemetry.MetricsHandler(metrics, life.Ready, log)
	// A supervised worker may share its machine with a browser. Others may be behind a proxy that passes on a name.
	if opts.Supervisor != nil && cfg.Metrics.IsLoopback() {
		handler = localhost.Guard(handler)
	}
	life.Serve(ctx, "metrics", lifecycle.UntilHandOver, func(ctx context.Context) error {
		return telemetry.ServeMetrics(ctx, l, handler, log)
	})

	list := problems.NewList(life.Instructions().ProblemsSocket)
	files := followed.New(life, followed.MemoryFile(cfg, life.Instructions()), log)
	list.Add(files)
	return base{
		life:           life,
		log:            log,
		traces:         traces,
		metrics:        metrics,
		metricsAddress: l.Addr().String(),
		problems:       list,
		files:          files,
	}, nil
}

// openTraces must run before anything that creates spans. The global provider, which libraries
// use, creates only child spans.
func openTraces(ctx context.Context, life *lifecycle.Process, log *slog.Logger) *tracing.Traces {
	traces := tracing.Open(ctx, tracing.Options{
		Getenv: os.Getenv, Version: telemetry.Version(), Log: log,
		Warn: func(text string) { life.Notify(ctx, slog.LevelWarn, text) },
	})
	if traces == nil {
		return nil
	}
	otel.SetTracerProvider(traces.Work())
	life.OnStop(lifecycle.UntilExit, func() error {
		if err := traces.Close(context.WithoutCancel(ctx)); err != nil {
			log.Warn("the last spans were not exported", slog.String("error", err.Error()))
		}
		return nil
	})
	return traces
}
