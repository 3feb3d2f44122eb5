package cli

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
)

func longestMemberDrain(pools []v1.Pool) (longest time.Duration) {
	for _, p := range pools {
		longest = max(longest, p.Spec.Template.MemberSpec(v1.SpreadEntry{}).DrainTimeout.Or(0))
	}
	return longest
}

func (a *app) waitPoolsGone(ctx, deadline context.Context, f Fleet, deleting []v1.Pool, o deleteOptions) error {
	outcome := " is gone\n"
	if o.skipCleanup {
		outcome = " has ended: its instances may be left behind; \"egressfleet gc plan\" lists them\n"
	}
	var errs []error
	for _, p := range deleting {
		name := "pool " + fullName(p.Metadata)
		err := a.pollUntil(deadline, func() (bool, error) { return a.poolGone(ctx, f, &p) })
		switch {
		case ctx.Err() != nil:
			return errors.Join(append(errs, fmt.Errorf("wait for %s: %w", name, ctx.Err()))...)
		case errors.Is(err, errWaitTimeout):
			errs = append(errs, timeoutf("%s is still being deleted after %s (%s); see %s", name, o.timeout,
				summary.PoolProgress(p), suggest(p.Metadata.Namespace, "explain pool "+p.Metadata.Name)))
		case err != nil:
			errs = append(errs, fmt.Errorf("wait for %s: %w", name, err))
		case a.isTableOutput():
			errs = append(errs, a.print(name+outcome))
		}
	}
	return errors.Join(errs...)
}

// poolGone updates p and reports whether its workflow has completed.
func (a *app) poolGone(ctx context.Context, f Fleet, p *v1.Pool) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	m := p.Metadata
	current, err := f.GetPool(ctx, m.Namespace, m.Name)
	switch {
	case errors.Is(err, fleet.ErrNotFound):
		return true, f.WaitPoolGone(ctx, m.Namespace, m.Name) // fails if it was terminated
	case err != nil:
		return false, err
	case m.UID != "" && current.Metadata.UID != m.UID: // gone, and applied again
		return true, nil
	}
	*p = current
	a.setProgress("waiting until pool %s is gone; %s", fullName(m), summary.PoolProgress(current))
	return false, nil
}
