package doctor

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

// ErrUnknownProvider means that Options.Providers names a provider that the Pool file does not use.
var ErrUnknownProvider = errors.New("is not a provider that " + folder.PoolFile + " uses")

// backend is one entry of the providers file.
type backend struct {
	entry    registry.Entry
	provider providers.Provider // nil if the entry is invalid
	close    func()

	// checkBackend sets the rest.
	prices price.Table
	// address is this machine's public address, if the provider manages a firewall and it is known.
	address netip.Addr
	// usable is false if the backend did not respond, or its firewall would shut this machine out.
	usable bool
}

func (d *Doctor) backend(name string) *backend {
	if i := slices.IndexFunc(d.backends, func(b *backend) bool { return b.entry.Name == name }); i >= 0 {
		return d.backends[i]
	}
	return nil
}

func (d *Doctor) selected(provider string) bool {
	return len(d.opts.Providers) == 0 || slices.Contains(d.opts.Providers, provider)
}

// usedProviders returns the names of the providers in the Pool file, in its order.
func (d *Doctor) usedProviders() (names []string) {
	for _, u := range d.uses {
		if !slices.Contains(names, u.spec.Provider) {
			names = append(names, u.spec.Provider)
		}
	}
	return names
}

func (d *Doctor) checkSelection() error {
	used := d.usedProviders()
	for _, name := range d.opts.Providers {
		if d.poolLoaded && !slices.Contains(used, name) {
			return fmt.Errorf("--provider: %q %w; use one of: %s", name, ErrUnknownProvider,
				cmp.Or(strings.Join(used, ", "), "(none)"))
		}
	}
	return nil
}

// checkProvidersFile builds each entry by itself, so that one error does not hide the next.
func (d *Doctor) checkProvidersFile(ctx context.Context) {
	path := d.config.ProvidersFile
	entries, err := registry.LoadFile(path)
	if err != nil {
		d.add("", failed("providers", err.Error(), "correct "+path))
		return
	}
	d.providersLoaded = true

	before := len(d.report.Findings)
	if err := folder.CheckEdited(path); err != nil {
		d.add("", failed("providers", d.redactor.redact(err.Error()), "fill in your own values"))
	}

	for _, e := range entries {
		if d.backend(e.Name) != nil {
			d.add("", failed("providers", fmt.Sprintf("%s has two providers named %q", path, e.Name), "rename one"))
			continue
		}
		b := &backend{entry: e, close: func() {}}
		d.backends = append(d.backends, b)
		if bytes.Contains(e.Block, []byte(folder.Placeholder)) {
			continue
		}
		if b.provider, b.close, err = d.types.Build(ctx, e, d.config.Installation); err != nil {
			d.add(e.Name, failed("settings", d.redactor.redact(err.Error()), "correct "+path))
			continue
		}
		d.readCredentials(b)
	}

	if !slices.ContainsFunc(d.report.Findings[before:], func(f Finding) bool { return hasFailed(f.Finding) }) {
		d.add("", diagnosis.Pass("providers", path+" is valid"))
	}
}

// asInWorker returns a table that builds providers as the worker would.
func asInWorker(types providertype.Table) providertype.Table {
	types.Factories = slices.Clone(types.Factories)
	for i, f := range types.Factories {
		if f.Type() == local.Type {
			types.Factories[i] = registry.NewFactory(local.Type, newLocal)
		}
	}
	return types
}

// newLocal runs the proxies with the worker. The default is the current program, and the CLI is no proxy.
func newLocal(ctx context.Context, env registry.Env, cfg local.Config) (providers.Provider, error) {
	if cfg.Executable == "" {
		cfg.Executable, _ = companion.Worker() // checkMachine reports the error, and Offer refuses
	}
	return local.New(ctx, env.Name, env.Installation, cfg)
}

// readCredentials tells the redactor the provider's keys, and checks who can read them.
func (d *Doctor) readCredentials(b *backend) {
	credentialed, ok := providers.As[providers.Credentialed](b.provider)
	if !ok {
		return
	}
	for _, path := range credentialed.CredentialFiles() {
		content, _ := limitfile.Read(path, maxFileBytes) // the provider's check reports the error
		content = plaintext.Decode(content)
		d.redactor.addKeys(content)
		isCertificate := bytes.HasPrefix(content, []byte("-----BEGIN CERT")) && !bytes.Contains(content, []byte("KEY-----"))
		// kvm checks its keys itself, and its other files are public.
		if !traits.Of(b.entry.Type).KeyPerHost && !isCertificate {
			d.checkPrivate(path)
		} else if bytes.Contains(content, []byte("PRIVATE KEY-----")) {
			d.secretFiles = append(d.secretFiles, path)
		}
	}
}
