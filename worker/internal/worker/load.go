package worker

import (
	"context"
	"errors"
	"log/slog"

	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/internal/telemetry"
	"github.com/egressfleet/egressfleet/worker/internal/followed"
	"github.com/egressfleet/egressfleet/worker/internal/lifecycle"
)

// loadAndRun runs with the settings that the supervisor has sent, or else with those of the file. If the file keeps
// the worker from starting, it runs with the last good settings. "egressfleet up" makes that choice itself, because it
// opens the ports.
func loadAndRun(ctx context.Context, run RunFunc, opts Options) error {
	if s := opts.Supervisor; s != nil && s.Start.Settings != nil {
		opts.Failed = s.Start.Failed
		return runWith(ctx, run, opts, config.LastGood{Started: s.Start.Settings, Applied: s.Start.Edited})
	}
	text, err := opts.Sources.ReadFile()
	valid, _ := opts.Sources.Parse(text) // has the settings that are valid, which may include gateway.stateDir
	memory, _ := reload.LoadMemory(followed.MemoryFile(valid.Config, supervision.Start{}))
	last, hasWorked := config.LastGoodOf(memory, opts.Sources.File)
	if err == nil {
		err = opts.Sources.CheckNotEmptied(text, last.Applied)
	}
	if err != nil {
		err = lifecycle.Usage(err)
	} else {
		err = runWith(ctx, run, opts, config.LastGood{Started: text})
	}
	if _, isUsage := errors.AsType[lifecycle.UsageError](err); !isUsage || opts.Supervisor != nil {
		return err
	}

	if !hasWorked || last.IsSameAs(text) {
		return err
	}
	log := telemetry.NewLogger(opts.Log, valid.Log.Level, valid.Log.Format == config.FormatJSON)
	log.Error("cannot start with the edited settings; trying the last good ones", slog.String("error", err.Error()))
	opts.Failed = config.NewFailedStart(text, err)
	return runWith(ctx, run, opts, last)
}

// runWith runs with given texts of the settings file. texts.Applied may be nil.
func runWith(ctx context.Context, run RunFunc, opts Options, texts config.LastGood) (err error) {
	opts.Version, err = opts.Sources.Parse(texts.Started)
	if err != nil {
		return lifecycle.Usage(err)
	}
	if texts.Applied != nil {
		live, err := opts.Sources.Parse(texts.Applied)
		if err != nil {
			return lifecycle.Usage(err)
		}
		opts.Live = &live
	}
	return run(ctx, opts.Version.Config, opts)
}
