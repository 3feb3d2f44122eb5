package health

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/disruption"
)

// ProxyLister is an optional interface of a Fleet. Without it, health replacements are limited
// by ReplaceInput.Budget and Fleet.Busy instead of the disruption budget.
type ProxyLister interface {
	// OfProvider returns the proxies of a provider in every phase.
	OfProvider(ctx context.Context, provider string) ([]v1.Proxy, error)
}

func (a *Activities) budget(ctx context.Context, in ReplaceInput) (*disruption.Budget, error) {
	if fleet, ok := a.Fleet.(ProxyLister); ok {
		proxies, err := fleet.OfProvider(ctx, in.Provider)
		return disruption.ForProxies(a.Disruption, proxies, time.Now()), err
	}
	busy, err := a.Fleet.Busy(ctx, in.Provider)
	budget := disruption.ForProxies(disruption.Size{Count: in.Budget}, nil, time.Now())
	for i := range busy {
		budget.Take(strconv.Itoa(i))
	}
	return budget, err
}

// ReplaceInput is the input of ReplaceFailing.
type ReplaceInput struct {
	Provider string    `json:"provider"`
	Failing  []Failing `json:"failing"` // longest failing first
	Budget   int       `json:"budget"`  // used only without a ProxyLister
	Round    string    `json:"round"`   // idempotency key
}

// ReplaceResult holds the keys of the proxies that accepted a replacement.
type ReplaceResult struct {
	Asked []string `json:"asked,omitempty"`
	Busy  int      `json:"busy"` // replacements that were already under way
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
		out.Asked = append(out.Asked, key)
		if f.Pool == "" {
			budget.Take(key)
		}
	}

	if len(out.Asked) > 0 {
		return out, nil // the next round retries the failed ones
	}
	return out, errors.Join(errs...)
}
