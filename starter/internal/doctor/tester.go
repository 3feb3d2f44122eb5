package doctor

import (
	"context"
	"errors"
	"fmt"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/trial"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	// callTimeout bounds one call to a provider. A Create may block until the instance is running.
	callTimeout = 5 * time.Minute
	// maxCreates limits the creates that a backend accepts and then fails. Each may be billed, and no region of Compute
	// Engine has more zones.
	maxCreates = 4
	// The delay between polls starts at defaultInterval, and doubles up to
	// maxDoublings times.
	defaultInterval, maxDoublings = 250 * time.Millisecond, 4
)

// tester takes one instance through its life.
type tester struct {
	*Doctor
	trials  *trial.Trials
	use     *use
	backend *backend
	test    Test

	trial    *trial.Trial
	provider providers.Provider // with the trial's installation
	recorded bool               // Create may have been called
	instance *providers.Instance
	retries  *retry.Step // of the current step
	creates  int
	// startsOver is set if the current create has failed late, and another may succeed.
	startsOver bool
}

// newTrial leaves out the owner mark if the trial has the fleet's installation, so that orphan GC keeps its instance.
func newTrial(trials *trial.Trials, b *backend, installation string) (t *trial.Trial, owner string) {
	t = trials.New(b.entry, installation)
	if t.SharesInstallation {
		return t, ""
	}
	return t, providers.Owner("doctor", "test")
}

func (t *tester) run(ctx, cleanup context.Context) {
	var owner string
	t.trial, owner = newTrial(t.trials, t.backend, t.config.Installation)
	spec := t.use.spec
	request := providers.CreateRequest{
		Name: providers.NameFromUID(t.trial.UID), UID: t.trial.UID, Installation: t.trial.Installation, Owner: owner,
		Labels: t.use.labels, SpecMark: proxy.SpecMark(v1.ProxySpec{Placement: spec.Placement, Port: spec.Port}, ""),
		Placement: providers.Placement(spec.Placement), Port: spec.Port, CloudInit: t.use.userData, Login: t.use.login,
	}

	release := func() {}
	defer func() { release() }()
	isPrepared := t.step(ctx, "prepare", func(ctx context.Context) providers.Finding {
		var err error
		if t.provider, release, err = t.types.Build(ctx, t.backend.entry, t.trial.Installation); err != nil {
			return t.failure(err)
		}
		if t.opts.decorate != nil {
			t.provider = t.opts.decorate(t.provider)
		}
		return t.prepare(ctx, request)
	})
	if !isPrepared {
		return
	}

	works := t.boot(ctx, request)
	if works {
		works = t.step(ctx, "request", t.request)
	}
	hasFailedInstance := !works && t.instance != nil && ctx.Err() == nil
	switch {
	case works: // an instance that fails this step may serve anyone, so --keep does not apply
		t.step(ctx, "request without login", t.requestWithoutLogin)
	case hasFailedInstance && t.opts.Keep:
		if isKept := t.step(ctx, "keep", t.keep); isKept {
			return
		}
	}

	if t.recorded && t.step(cleanup, "delete", t.delete) {
		t.step(cleanup, "nothing remains", t.verify)
	}
}

// boot reports whether the instance runs.
//
// A cloud may accept a create, and only then find its location sold out. As the Proxy workflow does, boot then deletes
// the remains and creates again, and the provider tries that location last.
func (t *tester) boot(ctx context.Context, request providers.CreateRequest) bool {
	create := func(ctx context.Context) providers.Finding { return t.create(ctx, request) }
	createAgain := func(ctx context.Context) providers.Finding { return t.createAgain(ctx, request) }
	for {
		t.creates++
		ok := t.step(ctx, "create", create)
		if ok {
			ok = t.step(ctx, "create again", createAgain)
		}
		if ok {
			ok = t.step(ctx, "start", t.waitUntilRunning)
		}
		if !t.startsOver {
			return ok
		}
		t.startsOver = false
		if isDeleted := t.step(ctx, "delete", t.delete); !isDeleted {
			return false
		}
		t.trial.ID = ""
		request.Attempt++
	}
}

// step runs and reports one step, and returns whether the next may follow.
func (t *tester) step(ctx context.Context, name string, run func(context.Context) providers.Finding) bool {
	t.progress(t.test.Provider + ": " + name)
	start := time.Now()
	t.retries = t.beginRetries()
	f := run(ctx)
	f.Subject = name
	s := Step{f, time.Since(start).Round(time.Millisecond).Seconds()}
	t.test.Steps = append(t.test.Steps, s)
	t.opts.OnStep(t.test.Provider, s)
	return !hasFailed(f) && f.Result != providers.FindingUnknown && !t.startsOver
}

// interrupted is the result of a step that Ctrl-C has cut short.
func interrupted() providers.Finding {
	return unknown("", "interrupted", `run "egressfleet doctor --create" again`)
}

// failure describes an error of the provider.
func (t *tester) failure(err error) providers.Finding {
	if errors.Is(err, errInterrupted) {
		return interrupted()
	}
	if t.startsOver {
		return warning("", t.redactor.redact(err.Error()), "none is needed if the next create works; a Pool moves on too")
	}
	fix := "try again; if it keeps failing, attach " + ReportFile + " to a bug report"
	if class := providers.ClassOf(err); class == providers.ErrQuotaExceeded {
		fix = "if the type is sold out, wait or choose another; otherwise raise the account's quota, " +
			"which a running fleet may be using up"
	} else if class == providers.ErrPermanent {
		fix = "fix what the message names: the Pool, the provider, its permissions, or the account and its billing; see " +
			providerGuide(t.types, t.test.Type)
	}
	return failed("", t.redactor.redact(err.Error()), fix)
}

var errInterrupted = errors.New("interrupted")

// retry repeats call within the time limit of the current step.
func (t *tester) retry(ctx context.Context, call func(context.Context) error) error {
	if ctx.Err() != nil {
		return errInterrupted
	}
	err := t.retries.Do(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		return call(ctx)
	})
	if err != nil && ctx.Err() != nil {
		return errInterrupted
	}
	return err
}

// delay returns the pause after a number of attempts.
func (t *tester) delay(attempts int) time.Duration {
	return t.opts.interval << min(attempts, maxDoublings)
}

// prepare also lists the backend, so that nothing is created that could not be found again.
func (t *tester) prepare(ctx context.Context, request providers.CreateRequest) providers.Finding {
	if set := sourceranges.Of(t.provider); set != nil && t.backend.address.IsValid() {
		set.Learn(t.backend.address)
	}
	if _, err := t.listOwn(ctx); err != nil {
		return t.failure(err)
	}
	preparer, ok := providers.As[providers.Preparer](t.provider)
	if !ok {
		return diagnosis.Pass("", "the backend can be listed")
	}
	request.CloudInit = nil
	request.Login = providers.Login{}
	request.Labels = nil
	request.SpecMark = ""
	progressCtx := providers.WithProgress(ctx, func(done, total int64, label string) {
		if total > 0 {
			label += fmt.Sprintf(": %d%%", 100*done/total)
		}
		t.progress(t.test.Provider + ": " + label)
	})
	// Prepare may take hours, so it does without the limit of one call.
	if err := t.retry(ctx, func(context.Context) error { return preparer.Prepare(progressCtx, request) }); err != nil {
		return t.failure(err)
	}
	return diagnosis.Pass("", "the backend can be listed, and has the image")
}

// listOwn returns the IDs that are listed with the trial's UID.
func (t *tester) listOwn(ctx context.Context) (ids []string, _ error) {
	var listed []providers.Instance
	err := t.retry(ctx, func(ctx context.Context) (err error) {
		listed, err = t.provider.ListByTag(ctx)
		return err
	})
	for _, i := range listed {
		if i.UID == t.trial.UID {
			ids = append(ids, i.ID)
		}
	}
	return ids, err
}

// create records the trial before each request, and afterwards whether its outcome is known.
func (t *tester) create(ctx context.Context, request providers.CreateRequest) providers.Finding {
	outcomeUnknown := false
	err := t.retry(ctx, func(ctx context.Context) (err error) {
		t.trial.CreatingUntil = time.Now().Add(callTimeout)
		if err := t.trials.Save(t.trial); err != nil {
			return retry.Final(fmt.Errorf("nothing is created without a record of it: %w", err))
		}
		t.recorded = true
		id, err := t.provider.Create(ctx, request)
		if err == nil {
			t.trial.ID = id
		}
		mayHaveArrived := providers.ClassOf(err) == providers.ErrTransient || ctx.Err() != nil
		outcomeUnknown = err != nil && (outcomeUnknown || mayHaveArrived)
		return err
	})
	t.trial.CreatingUntil = time.Time{}
	if outcomeUnknown {
		t.trial.CreatingUntil = time.Now()
	}
	if t.recorded {
		_ = t.trials.Save(t.trial) // the earlier record is enough to find the instance
	}
	if err != nil {
		return t.failure(err)
	}
	return diagnosis.Pass("", t.redactor.redact(t.trial.ID))
}

// createAgain does what a worker does after a crash.
func (t *tester) createAgain(ctx context.Context, request providers.CreateRequest) providers.Finding {
	var id string
	if err := t.retry(ctx, func(ctx context.Context) (err error) {
		id, err = t.provider.Create(ctx, request)
		return err
	}); err != nil {
		return t.failure(err)
	}

	listed, err := t.listOwn(ctx)
	// A listing may lag behind a create. Get tells if the create has failed instead.
	deadline := time.Now().Add(t.trials.Patience)
	for attempt := 1; len(listed) == 0 && err == nil && time.Now().Before(deadline); attempt++ {
		_ = sleep.For(ctx, t.delay(attempt))
		if err := t.get(ctx); err != nil {
			return t.failure(err)
		}
		listed, err = t.listOwn(ctx)
	}
	if err != nil {
		return t.failure(err)
	}

	if id != t.trial.ID || len(listed) != 1 || listed[0] != id {
		// An accepted create can fail later, for example in a zone that is sold out.
		if err := t.get(ctx); err != nil {
			return t.failure(err)
		}
		return failed("", t.redactor.redact(fmt.Sprintf("the two creates returned %s and %s, and the listing has %v",
			t.trial.ID, id, listed)), "this is a bug; please report it with "+ReportFile)
	}
	return diagnosis.Pass("", "the same instance, listed once")
}

// get updates t.instance and t.startsOver.
func (t *tester) get(ctx context.Context) error {
	return t.retry(ctx, func(ctx context.Context) (err error) {
		t.instance, err = t.provider.Get(ctx, t.trial.ID)
		if providers.IsCreateFailed(err) {
			t.startsOver = providers.ClassOf(err) != providers.ErrPermanent && t.creates < maxCreates
			return retry.Final(err)
		}
		return err
	})
}

func (t *tester) delete(ctx context.Context) providers.Finding {
	found, err := t.trials.Delete(ctx, t.trial, t.provider)
	switch {
	case err != nil:
		return t.remains(ctx, err)
	case found:
		return diagnosis.Pass("", "the instance is gone")
	}
	return diagnosis.Pass("", "there was no instance")
}

func (t *tester) verify(ctx context.Context) providers.Finding {
	if err := t.trials.Verify(ctx, t.trial, t.provider); err != nil {
		return t.remains(ctx, err)
	}
	return diagnosis.Pass("", "neither a lookup nor a complete listing shows anything of it")
}

func (t *tester) remains(ctx context.Context, err error) providers.Finding {
	if ctx.Err() != nil {
		err = errInterrupted
	}
	return failed("", t.redactor.redact(fmt.Sprintf("%s may remain and be billed: %v", t.trial, err)), fixRemains(t.trial))
}
