package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/internal/policy/disruption"
)

func (a *Activities) budget(ctx context.Context, in ReplaceInput) (*disruption.Budget, error) {
	proxies, err := a.Fleet.OfProvider(ctx, in.Provider)
	return disruption.ForProxies(a.Disruption, proxies, time.Now()), err
}

// ReplaceInput is the input of ReplaceFailing.
type ReplaceInput struct {
	Provider string    `json:"provider"`
	Failing  []Failing `json:"failing"` // longest failing first
	Budget   int       `json:"budget"`  // read only by release 0.1.0
	Round    string    `json:"round"`   // idempotency key
}

// ReplaceResult holds the keys of the proxies that accepted a replacement.
type ReplaceResult struct {
	Accepted []string `json:"asked,omitempty"`
	Busy     int      `json:"busy"` // replacements that were already under way
}

// ReplaceFailing requests as many replacements as the disruption budget allows. Members take no
// slot, because their Pool has its own budget.
func (a *Activities) ReplaceFailing(ctx context.Context, in ReplaceInput) (out ReplaceResult, err error) {
	budget, err := a.budget(ctx, in)
	if err != nil {
		return out, err
	}
	out.Busy = budget.Used()

	var errs []error
	for _, f := range in.Failing {
		key := f.Namespace + "/" + f.Name
		if f.Pool == "" && !budget.Allows(key) {
			continue
		}
		reason := fmt.Sprintf("unhealthy (%s) since %s", f.Reason, f.Since.UTC().Format(time.RFC3339))
		requested, err := a.Fleet.Replace(ctx, f, reason, in.Round)
		if err != nil { // continue with the other proxies
			errs = append(errs, fmt.Errorf("%s: %w", key, err))
		}
		if !requested {
			continue
		}
		out.Accepted = append(out.Accepted, key)
		if f.Pool == "" {
			budget.Take(key)
		}
	}

	if len(out.Accepted) > 0 {
		return out, nil // the next round retries the failed ones
	}
	return out, errors.Join(errs...)
}
