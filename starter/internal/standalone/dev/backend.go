package dev

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/child"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/recorder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// backendStopTimeout is how long the --beside program has to exit after SIGTERM.
const backendStopTimeout = 20 * time.Second

// backend describes the providers that replace the default local provider. The zero value
// selects the default.
type backend struct {
	providers string   // providers file for the worker
	proxies   string   // manifest to apply
	beside    []string // backend program and its arguments; stopped with the run
}

// samplesFile returns the path of the manifest to apply.
func (b backend) samplesFile() string {
	if b.proxies == "" {
		return samplesFile
	}
	return b.proxies
}

// providersPath returns the file that the worker reads.
func (b backend) providersPath(state *statedir.Dir) string {
	return cmp.Or(b.providers, state.Path(statedir.ProvidersFile))
}

// samples returns the proxies and Pools to apply.
func (b backend) samples() ([]manifest.Entry, error) {
	if b.proxies != "" {
		entries, err := manifest.ReadFile(b.proxies)
		if err != nil {
			return nil, fmt.Errorf("--proxies: %w", err)
		}
		return entries, nil
	}
	text := samples.Proxies
	if runtime.GOOS == "linux" { // elsewhere the members would share one address and port
		text = slices.Concat(text, []byte("---\n"), samples.Pool)
	}
	return manifest.Decode(samplesFile, bytes.NewReader(text), "default")
}

// ephemeral reports whether the backend stops with the run. The state is then removed too,
// because it would refer to instances that no longer exist.
func (b backend) ephemeral() bool { return len(b.beside) > 0 }

// check verifies that the providers file exists.
func (b backend) check() error {
	if b.providers == "" {
		return nil
	}
	if _, err := os.Stat(b.providers); err != nil {
		return fmt.Errorf("--providers: %w", err)
	}
	return nil
}

// resolve validates the flag combination and makes the providers path absolute. beside is the
// backend program and its arguments.
func (b backend) resolve(beside []string) (_ backend, err error) {
	if (b.providers == "") != (b.proxies == "") {
		return b, errors.New("--providers and --proxies must be used together")
	}
	if len(beside) > 0 && b.providers == "" {
		return b, errors.New("--beside needs --providers with a provider that uses that backend")
	}
	b.beside = beside
	if b.providers != "" {
		b.providers, err = filepath.Abs(b.providers)
	}
	return b, err
}

// startBackend starts the --beside program, if any. It does not wait for it, because the worker
// retries until the backend responds.
func (r *runner) startBackend() (err error) {
	if !r.settings.ephemeral() {
		return nil
	}
	name := r.settings.beside[0]
	if err := os.MkdirAll(r.state.Path(statedir.LogDir), statedir.DirMode); err != nil {
		return err
	}
	r.beside, err = child.Start(child.Program{
		Name: name, Path: r.settings.programs.backend, Args: r.settings.beside[1:],
		Env: child.Env(os.Environ()), Log: r.state.Path(statedir.LogDir, statedir.BackendLog),
	})
	return err
}

// removeEphemeralState removes the state of an ephemeral backend after an interrupt. After a
// failure the state is kept for its logs.
func (r *runner) removeEphemeralState(ctx context.Context) error {
	if !r.settings.ephemeral() || ctx.Err() == nil {
		return nil
	}
	_, err := r.state.Remove()
	return err
}

func (s Settings) exitMessage() string {
	if s.ephemeral() {
		return "stopped; nothing is left"
	}
	return "stopped; instances and the state in " + s.dir + ` are kept; "egressfleet dev clean" removes them`
}

// removeStaleState removes the database left by an ephemeral run that was killed.
func (b backend) removeStaleState(state *statedir.Dir, types providertype.Table) error {
	if !b.ephemeral() {
		return nil
	}
	record, err := state.LoadRecord(types)
	if err != nil {
		return err
	}
	if state.Has(statedir.ProvidersFile) || len(record.Files) > 0 {
		return fmt.Errorf("%s: %q holds the state of a run whose instances may still exist, and this one would remove it "+
			"on exit; use another directory", config.EnvDevDir, state.Root())
	}
	return state.Clear(statedir.WithFleet)
}

// record notes the backend of a run before the run can create anything on it.
func (b backend) record(state *statedir.Dir, types providertype.Table) error {
	if b.ephemeral() {
		return recorder.UpdateDev(state, types)
	}
	return recorder.UpdateDev(state, types, recorder.EditedProviders(state, types), b.providers)
}
