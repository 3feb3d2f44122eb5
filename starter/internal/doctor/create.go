package doctor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/providers/shared/traits"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/starter/internal/companion"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

// openTrials returns the folder's trials, reporting to d.
func (d *Doctor) openTrials() (*trial.Trials, error) {
	trials, err := trial.Open(d.types)
	if err != nil {
		return nil, err
	}
	trials.Progress = d.progress
	trials.Interval = d.opts.interval
	trials.Patience = cmp.Or(d.opts.patience, trials.Patience)
	trials.RetryLimit = cmp.Or(d.opts.patience, trials.RetryLimit)
	return trials, nil
}

func (d *Doctor) beginRetries() *retry.Step {
	return retry.Begin(cmp.Or(d.opts.patience, retry.Limit), d.progress)
}

func (d *Doctor) progress(text string) { d.opts.Progress(d.redactor.redact(text)) }

// recoverTrials deletes what a killed Create has left.
func (d *Doctor) recoverTrials(ctx context.Context) {
	const subject = "earlier test"
	if !trial.AnyRecorded() {
		return
	}
	trials, err := d.openTrials()
	if errors.Is(err, trial.ErrRunning) {
		d.add("", warning(subject, err.Error(), "let it finish"))
		return
	}
	if err != nil {
		d.add("", failed(subject, err.Error(), "follow that advice, and run doctor again"))
		return
	}
	defer trials.Close()
	for _, t := range trials.All() {
		// The providers file may no longer name this provider's credentials.
		if p, release, err := d.types.Build(ctx, t.Entry, t.Installation); err == nil {
			d.readCredentials(&backend{entry: t.Entry, provider: p})
			release()
		}
		d.progress("looking for " + t.String())
		if done, err := trials.Recover(ctx, t, d.config.ProvidersFile); err != nil {
			d.add(t.Entry.Name, failed(subject, d.redactor.redact(err.Error()), fixRemains(t)))
		} else {
			d.add(t.Entry.Name, diagnosis.Pass(subject, d.redactor.redact(done)))
		}
	}
}

func fixRemains(t *trial.Trial) string {
	return fmt.Sprintf(`run "egressfleet doctor" again, which deletes it; if you delete it yourself and the backend `+
		`stays out of reach, "egressfleet down --forget %s" in this folder drops the record along with the fleet`,
		t.Entry.Name)
}

// candidates returns the first use of each selected provider.
func (d *Doctor) candidates() (uses []*use) {
	for _, name := range d.usedProviders() {
		if d.selected(name) {
			uses = append(uses, d.uses[slices.IndexFunc(d.uses, func(u *use) bool { return u.spec.Provider == name })])
		}
	}
	return uses
}

// Offer follows Check. It describes what Create would create and its price, or why it cannot.
//
// A failure of Diagnose, such as a quota too small for the Pool, is no obstacle: the backend has the
// last word, and its answer belongs in the report.
func (d *Doctor) Offer() (string, error) {
	if len(d.candidates()) == 0 {
		if len(d.backends) == 0 && d.config.Gateway.HasList() {
			return "", errors.New(`there is no provider to test; to try the list, use "egressfleet run -- curl URL"`)
		}
		return "", errors.New(folder.PoolFile + " has no valid Pool or Proxy to copy")
	}
	text := "One test instance will be created, used and deleted on each of these providers:\n"
	for _, u := range d.candidates() {
		b := d.backend(u.spec.Provider)
		if err := d.obstacle(u, b); err != nil {
			return "", fmt.Errorf("provider %q cannot be tested: %w", u.spec.Provider, err)
		}
		text += fmt.Sprintf("  %s: %s\n", b.entry.Name, d.redactor.redact(priceOfTest(b, u)))
	}
	if d.opts.Keep {
		text += "One whose proxy does not come up will be kept, until the next doctor or down.\n"
	}
	return text, nil
}

func (d *Doctor) obstacle(u *use, b *backend) error {
	switch {
	case b == nil || !b.usable || u.broken:
		return errors.New("fix the failed checks first")
	case traits.Of(b.entry.Type).OnThisMachine:
		_, err := companion.Worker()
		return err
	case d.target.IsZero() && u.spec.HealthCheck.Target == "":
		return errors.New("there is no server to request through it; set health.target in " + folder.SettingsFile)
	}
	return nil
}

func priceOfTest(b *backend, u *use) string {
	var estimate price.Estimate
	estimate.Add(b.prices, u.spec.Placement.MachineType, 1)
	if estimate.Free() {
		return estimate.String()
	}
	billed := "it runs for a few minutes"
	if p, ok := providers.As[providers.Billed](b.provider); ok {
		billed += fmt.Sprintf(", and is billed in steps of %.0f minutes", p.BillingIncrement().Minutes())
	}
	if minimum := traits.Of(b.entry.Type).MinimumChargeUSD; minimum > 0 {
		billed += fmt.Sprintf(", and costs at least %.2f USD", minimum)
	}
	return estimate.String() + "; " + billed
}

// Create follows Offer, and tests one provider after the other. When ctx is done it stops testing
// and deletes the instance. When cleanup is done it gives that up too, and reports what may remain.
// Failed steps are in the report, not in the error.
func (d *Doctor) Create(ctx, cleanup context.Context) error {
	trials, err := d.openTrials()
	if err != nil {
		return err
	}
	defer trials.Close()
	for _, u := range d.candidates() {
		if ctx.Err() != nil {
			break
		}
		b := d.backend(u.spec.Provider)
		t := &tester{Doctor: d, trials: trials, use: u, backend: b, test: Test{Provider: b.entry.Name, Type: b.entry.Type}}
		t.run(withoutLogs(ctx), withoutLogs(cleanup))
		d.report.Tests = append(d.report.Tests, t.test)
	}
	return ctx.Err()
}
