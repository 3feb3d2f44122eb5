package trial

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/teardown"
	"github.com/egressfleet/egressfleet/starter/internal/providertype"
)

// Delete deletes everything on p that has the trial's UID, and reports whether there was anything.
// It returns nil only after Get and a complete listing have both shown nothing.
//
// A Create that was cut off may still be on its way through the backend, so an empty listing does
// not yet prove that it failed. Delete then keeps looking until the instance appears or Patience
// has passed since the request.
func (ts *Trials) Delete(ctx context.Context, t *Trial, p providers.Provider) (found bool, _ error) {
	if now := time.Now(); t.CreatingUntil.After(now) {
		t.CreatingUntil = now
	}

	s := teardown.Sweep{
		Provider: p, Retries: retry.Begin(ts.RetryLimit, ts.Progress), Interval: ts.Interval,
		MayHaveUsed: func(location string) bool { return cloudapi.MayCreateIn(p, location) },
		Claim: func(ctx context.Context, listed []providers.Instance, _ teardown.Gaps) ([]providers.Instance, error) {
			own, err := t.resources(ctx, p, listed)
			if len(own) > 0 && !found {
				found, t.ID, t.CreatingUntil = true, own[0].ID, time.Time{}
				ts.Progress("deleting " + t.String())
				_ = ts.Save(t) // the earlier record is enough to find the instance
			}
			return own, err
		},
	}

	for delay := ts.Interval; ; delay = min(2*delay, teardown.MaxPollInterval) {
		if err := s.Run(ctx); err != nil {
			return found, errors.Join(err, t.deleteUnlisted(ctx, p, found))
		}
		if time.Since(t.CreatingUntil) >= ts.Patience {
			return found, s.Retries.Do(ctx, func() error { return t.deleteUnlisted(ctx, p, found) })
		}
		ts.Progress("a create was cut off; watching whether " + t.String() + " still appears")
		if err := teardown.Pause(ctx, delay); err != nil {
			return found, err
		}
	}
}

// deleteUnlisted deletes by its ID an instance that no listing has shown. The listing may have
// failed, or the create may have failed late and left a disk that is not listed yet.
func (t *Trial) deleteUnlisted(ctx context.Context, p providers.Provider, listed bool) error {
	if listed || t.ID == "" || ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, teardown.CallTimeout)
	defer cancel()
	return p.Delete(ctx, t.ID)
}

// resources returns what is listed with the trial's UID. If that is nothing, it asks Get, because
// a listing can lag.
func (t *Trial) resources(
	ctx context.Context, p providers.Provider, listed []providers.Instance,
) ([]providers.Instance, error) {
	own := slices.DeleteFunc(listed, func(i providers.Instance) bool { return i.UID != t.UID })
	if len(own) > 0 || t.ID == "" {
		return own, nil
	}
	ctx, cancel := context.WithTimeout(ctx, teardown.CallTimeout)
	defer cancel()
	instance, err := p.Get(ctx, t.ID)
	switch {
	case providers.ClassOf(err) == providers.ErrNotFound, providers.IsCreateFailed(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return []providers.Instance{*instance}, nil
}

// Verify follows Delete. It waits until neither the instance nor the firewall or key that was
// created for it exists, and then removes the record.
func (ts *Trials) Verify(ctx context.Context, t *Trial, p providers.Provider) error {
	deadline := time.Now().Add(ts.Patience)
	retries := retry.Begin(ts.RetryLimit, ts.Progress)
	for delay := ts.Interval; ; delay = min(2*delay, teardown.MaxPollInterval) {
		var left []string
		err := retries.Do(ctx, func() (err error) {
			left, err = t.remains(ctx, p)
			return err
		})
		if err != nil {
			return err
		}
		if len(left) == 0 {
			return ts.Forget(t)
		}
		ts.Progress("waiting for the removal of " + strings.Join(left, ", "))
		if time.Now().After(deadline) || teardown.Pause(ctx, delay) != nil {
			return errors.New("still there: " + strings.Join(left, ", "))
		}
	}
}

// remains names what is left of the trial. It first has the provider delete the unused firewall.
func (t *Trial) remains(ctx context.Context, p providers.Provider) (left []string, _ error) {
	ctx, cancel := context.WithTimeout(ctx, teardown.CallTimeout)
	defer cancel()
	listed, err := p.ListByTag(ctx)
	if err != nil {
		return nil, err
	}
	othersNeedFirewall := t.SharesInstallation || len(listed) > 0
	own, err := t.resources(ctx, p, listed)
	for _, i := range own {
		left = append(left, "instance "+i.ID)
	}
	sharer, ok := providers.As[diagnosis.Sharer](p)
	if err != nil || !ok || othersNeedFirewall {
		return left, err
	}
	return sharer.PruneShared(ctx)
}

// Recover deletes what an earlier process left of t, and says what it did. It uses the recorded
// provider, and then the one in providersFile if that has the same location, since its credentials
// may be newer.
func (ts *Trials) Recover(ctx context.Context, t *Trial, providersFile string) (done string, err error) {
	ctx = providers.WithLogger(ctx, slog.New(slog.DiscardHandler)) // Verify reports what providers only log
	found := false
	for _, e := range t.entries(ts.types, providersFile) {
		var p providers.Provider
		var release func()
		p, release, err = ts.types.Build(ctx, e, t.Installation)
		if err != nil {
			continue
		}
		var foundNow bool
		if foundNow, err = ts.Delete(ctx, t, p); err == nil {
			err = ts.Verify(ctx, t, p)
		}
		found = found || foundNow
		release()
		if err == nil {
			break
		}
	}
	switch {
	case err != nil:
		return "", fmt.Errorf("%s may still be running and billed: %w", t, err)
	case found:
		return fmt.Sprintf(`deleted %s, which "doctor --create" had left`, t), nil
	}
	return fmt.Sprintf(`nothing is left of %s of an unfinished "doctor --create"`, t), nil
}

func (t *Trial) entries(types providertype.Table, providersFile string) []registry.Entry {
	entries := []registry.Entry{t.Entry}
	current, _ := registry.LoadFile(providersFile) // the record stands in for an invalid file
	for _, e := range current {
		changed := compact(e.Block) != compact(t.Entry.Block)
		if e.Name == t.Entry.Name && changed && types.Location(e, "") == types.Location(t.Entry, "") {
			entries = append(entries, e)
		}
	}
	return entries
}

// compact returns JSON as it is after a round trip through a record.
func compact(block json.RawMessage) string {
	text, _ := json.Marshal(block) // block was decoded, so it is valid
	return string(text)
}
