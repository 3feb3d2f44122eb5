// Package doctor checks the fleet folder in the working directory and its backends, and tests each
// provider with one instance.
package doctor

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/egressfleet/egressfleet/activities/healthrule"
	"github.com/egressfleet/egressfleet/activities/probe"
	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
)

// Options configures a Doctor.
type Options struct {
	// Types has the types of provider that the program was built with.
	Types providertype.Table
	// Providers limits the backends that are contacted. Empty means all.
	Providers []string
	// Notify posts a test to the URLs of the setting notify.
	Notify bool
	// Create says that Create will follow. Check then waits for a backend that is away.
	Create bool
	// Keep leaves a test instance whose proxy does not come up.
	Keep bool
	// Progress receives what the Doctor is waiting for.
	Progress func(text string)
	// OnStep receives each step of Create when it ends.
	OnStep func(provider string, s Step)

	// Tests set the rest.
	roots    *x509.CertPool                              // of the health target; nil for the system's
	patience time.Duration                               // replaces trial.Trials.Patience and retry.Limit
	interval time.Duration                               // replaces defaultInterval
	decorate func(providers.Provider) providers.Provider // wraps the provider of a test instance
}

// Doctor examines one folder. Call Check, and then optionally Offer and Create.
type Doctor struct {
	opts     Options
	types    providertype.Table
	report   Report
	redactor redactor

	config   settings.Folder
	secrets  secrets.Store
	target   probe.Target // health.target
	backends []*backend
	objects  []manifest.Entry // of the Pool file
	uses     []*use
	// secretFiles has the paths of the secrets that the checks have met.
	secretFiles []string
	// Each is false if its file is invalid.
	settingsLoaded, poolLoaded, providersLoaded bool
}

// New returns a Doctor, which the caller must close.
func New(opts Options) *Doctor {
	if opts.Progress == nil {
		opts.Progress = func(string) {}
	}
	if opts.OnStep == nil {
		opts.OnStep = func(string, Step) {}
	}
	opts.interval = cmp.Or(opts.interval, defaultInterval)
	return &Doctor{opts: opts, types: asInWorker(opts.Types), report: newReport()}
}

// Close releases the providers.
func (d *Doctor) Close() {
	for _, b := range d.backends {
		b.close()
	}
}

// Report returns what has been found so far.
func (d *Doctor) Report() Report { return d.report }

// Check runs every check that the files allow. It changes nothing, except that it deletes what a
// killed Create has left. Its error is ErrUnknownProvider or that of ctx; problems are findings.
//
// Check never lists a backend with the fleet's installation, because a listing also updates and
// deletes managed firewalls.
func (d *Doctor) Check(ctx context.Context) error {
	ctx = withoutLogs(ctx)
	d.opts.Progress("checking the files")
	d.checkSettings()
	d.checkAccess()
	d.checkPoolFile()
	if d.settingsLoaded {
		d.checkTokens()
		d.checkProvidersFile(ctx)
		d.checkBudgets()
		d.checkIdentity(ctx)
		if err := d.checkSelection(); err != nil {
			return err
		}
		d.checkSpecs()
		d.checkNotify(ctx)
		d.checkList()
		d.checkGit(ctx)
	}
	d.checkMachine(ctx)
	d.recoverTrials(ctx)
	d.opts.Progress("asking the providers")
	d.checkBackends(ctx)
	d.estimateCost()
	d.checkCeilings()
	d.checkBound(ctx)
	return ctx.Err()
}

// withoutLogs silences the providers, whose logs would bypass the redactor.
func withoutLogs(ctx context.Context) context.Context {
	return providers.WithLogger(ctx, slog.New(slog.DiscardHandler))
}

// add records a finding unless the report has it already. Text from a backend must be redacted.
func (d *Doctor) add(provider string, f providers.Finding) {
	if finding := (Finding{provider, f}); !slices.Contains(d.report.Findings, finding) {
		d.report.Findings = append(d.report.Findings, finding)
	}
}

func unknown(subject, message, fix string) providers.Finding {
	return providers.Finding{Subject: subject, Result: providers.FindingUnknown, Message: message, Fix: fix}
}

func warning(subject, message, fix string) providers.Finding {
	return providers.Finding{Subject: subject, Result: providers.FindingWarning, Message: message, Fix: fix}
}

func failed(subject, message, fix string) providers.Finding {
	return providers.Finding{Subject: subject, Result: providers.FindingFailed, Message: message, Fix: fix}
}

func (d *Doctor) checkSettings() {
	var err error
	if d.config, err = settings.LoadFolder(os.Environ()); err != nil {
		d.add("", failed("settings", err.Error(),
			"correct "+folder.SettingsFile+"; the providers, tokens, secrets and ports cannot be checked until then"))
		return
	}
	d.settingsLoaded = true
	d.secrets.Dir = d.config.SecretsDir
	d.secrets.Getenv = os.Getenv
	d.redactor.addEnvironment(os.Environ())
	d.add("", diagnosis.Pass("settings", folder.SettingsFile+" is valid"))
	if d.target, _, err = healthrule.ParseTargets(d.config.Health.Target, d.config.Health.FallbackTarget); err != nil {
		d.add("", failed("health target", err.Error(), "correct it in "+folder.SettingsFile))
	}
	d.checkKeys()
}
