// Package providercheck implements the activity that checks the providers' backends.
package providercheck

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/egressfleet/egressfleet/activities/internal/invoke"
	"github.com/egressfleet/egressfleet/activities/payload"
	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/ceiling"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

// checkTimeout is shared by all providers.
const checkTimeout = 30 * time.Second

// reasonPanicked reports a bug in the provider. It says nothing about the backend.
const reasonPanicked = "Panicked"

// Activities checks whether the providers' backends are usable.
type Activities struct {
	// Lookup returns a configured provider, and Names lists them all.
	Lookup func(name string) (p providers.Provider, release func(), ok bool)
	Names  func() []string
	// TypeOf returns the type of a configured provider. It may be nil.
	TypeOf func(name string) string
	// PlacesOf returns Result.Places of a configured provider. It may be nil.
	PlacesOf func(name string) []string
	// WorkerTargets returns further targets of a provider that the worker checks itself, such as
	// whether the firewall admits it. It returns promptly when ctx is done, and may be nil.
	WorkerTargets func(ctx context.Context, name string) []providers.TargetStatus
	// Checked, if not nil, is given the results of each check. It must not block.
	Checked func([]Result)
	// Metrics may be nil.
	Metrics *Metrics
}

// Result is the outcome of one provider's check. Supported is false if the provider does not
// implement providers.Checker, which is not a failure.
type Result struct {
	Provider  string                   `json:"provider"`
	Type      string                   `json:"type,omitempty"`
	Supported bool                     `json:"supported"`
	Targets   []providers.TargetStatus `json:"targets,omitempty"`
	// Unlisted counts the targets dropped to limit the payload size.
	Unlisted int           `json:"unlisted,omitempty"`
	Took     time.Duration `json:"took,omitempty"`
	// BillingIncrement is set if the provider implements providers.Billed.
	BillingIncrement time.Duration `json:"billingIncrement,omitempty"`
	// Prices is nil if none are known.
	Prices *v1.ProviderPrices `json:"prices,omitempty"`
	// MaxInstances is nil if the provider has no ceiling.
	MaxInstances *int `json:"maxInstances,omitempty"`
	// Places has digests of where the provider's instances are. From them, the next worker learns of a change to the
	// settings or the credentials, even if it has no state directory.
	Places []string `json:"places,omitempty"`
}

// CheckProviders checks the named providers concurrently, or all if names is empty, and returns
// the results in order. A provider that hangs or panics is reported as not ready. It fails only if
// ctx is cancelled, as when the worker stops, because providers would report that as a timeout.
func (a *Activities) CheckProviders(ctx context.Context, names []string) ([]Result, error) {
	all := len(names) == 0
	if all {
		names = a.Names()
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	out := make([]Result, len(names))
	var group sync.WaitGroup
	for i, name := range names {
		group.Go(func() { out[i] = a.checkWithWorkerTargets(ctx, name) })
	}
	group.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		return nil, fmt.Errorf("the check was interrupted: %w", ctx.Err())
	}
	a.Metrics.observe(out, all)
	if a.Checked != nil {
		a.Checked(out)
	}
	truncatePrices(out)
	truncateResults(out)
	return out, nil
}

// checkWithWorkerTargets runs both checks at once, so that a backend that hangs does not use up the
// time of the worker's.
func (a *Activities) checkWithWorkerTargets(ctx context.Context, name string) Result {
	var more []providers.TargetStatus
	var group sync.WaitGroup
	if a.WorkerTargets != nil {
		group.Go(func() { more = a.WorkerTargets(ctx, name) })
	}
	res := a.check(ctx, name)
	group.Wait()
	for _, target := range more {
		target.Message = plaintext.Truncate(target.Message, payload.MaxMessage)
		res.Supported = true
		res.Targets = append(res.Targets, target)
	}
	return res
}

func (a *Activities) check(ctx context.Context, name string) (res Result) {
	res = Result{Provider: name}
	p, release, ok := a.Lookup(name)
	if !ok {
		res.Supported = true
		res.Targets = notReady(name, providers.ReasonAPIError, providererr.ErrNotConfigured.Error())
		return res
	}

	if a.TypeOf != nil {
		res.Type = a.TypeOf(name)
	}
	if a.PlacesOf != nil {
		res.Places = a.PlacesOf(name)
	}
	res.MaxInstances = ceiling.Of(p)
	release, addPrices := startPricing(ctx, name, p, release)
	defer addPrices(&res)

	start := time.Now()
	ctx = providers.WithLogger(ctx, providers.Logger(ctx).With(slog.String("provider", name)))
	var increment atomic.Int64 // still reported if Check then hangs or panics
	checker, supported := providers.As[providers.Checker](p)
	r := invoke.Guard(ctx, name, func(ctx context.Context) ([]providers.TargetStatus, error) {
		defer release()
		increment.Store(int64(price.StepOf(p)))
		if !supported {
			return nil, nil
		}
		return checkWithRetry(ctx, checker), nil
	})

	res.BillingIncrement = time.Duration(increment.Load())
	if !supported && r.Err == nil {
		return res
	}
	res.Supported = true
	res.Targets = r.Value
	res.Took = time.Since(start)
	switch {
	case errors.Is(r.Err, invoke.ErrPanicked):
		res.Targets = notReady(name, reasonPanicked, r.Err.Error())
	case r.Err != nil:
		res.Targets = notReady(name, providers.ReasonTimeout, r.Err.Error())
	}

	res.Targets = slices.Clone(res.Targets) // the provider may retain the slice
	for i := range res.Targets {
		res.Targets[i].Message = plaintext.Truncate(res.Targets[i].Message, payload.MaxMessage)
	}
	return res
}

// retryDelay is the pause before a check is repeated.
const retryDelay = 2 * time.Second

// checkWithRetry gives a target a second chance after an error that is often brief, such as one 500. The result stands
// until the next check, and a failure is reported as critical for all that time.
func checkWithRetry(ctx context.Context, checker providers.Checker) []providers.TargetStatus {
	first := checker.Check(ctx)
	if !slices.ContainsFunc(first, mayBeTemporary) {
		return first
	}
	if err := sleep.For(ctx, retryDelay); err != nil {
		return first
	}

	second := slices.Clone(checker.Check(ctx))
	for i, target := range second {
		j := slices.IndexFunc(first, func(t providers.TargetStatus) bool { return t.Target == target.Target })
		if !target.Ready && j >= 0 {
			second[i] = first[j] // it has either passed, or failed with more time to say why
		}
	}
	return second
}

func mayBeTemporary(t providers.TargetStatus) bool {
	return t.Reason == providers.ReasonAPIError || t.Reason == providers.ReasonUnreachable
}

// maxResultBytes is conservative because the schedule also passes the results to its next run.
const maxResultBytes = 128 << 10

// truncateResults shrinks results until they fit. It drops the messages of ready targets first,
// then shortens the other messages, then drops targets.
func truncateResults(results []Result) {
	for _, trim := range []func(*providers.TargetStatus){
		func(*providers.TargetStatus) {},
		func(t *providers.TargetStatus) {
			if t.Ready {
				t.Message = ""
				t.Details = nil
			}
		},
		func(t *providers.TargetStatus) {
			t.Message, t.Details = plaintext.Truncate(t.Message, payload.MaxDetail), nil
		},
	} {
		for _, res := range results {
			for i := range res.Targets {
				trim(&res.Targets[i])
			}
		}
		if raw, err := json.Marshal(results); err == nil && len(raw) <= maxResultBytes {
			return
		}
	}

	budget := payload.Budget{Lines: maxResultBytes, Bytes: maxResultBytes}
	for i := range results {
		res := &results[i]
		kept := payload.Take(&budget, res.Targets)
		res.Unlisted = len(res.Targets) - len(kept)
		res.Targets = kept
	}
}

func notReady(target, reason, message string) []providers.TargetStatus {
	return []providers.TargetStatus{{Target: target, Reason: reason, Message: message}}
}
