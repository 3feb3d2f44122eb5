package inventory

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/teardown"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

const maxConcurrentReads = 8

var errStillDeleting = errors.New("it is still being deleted")

// Unlisted is a known instance that no listing has shown. That does not prove it gone: a listing goes by marks, which
// anyone with access to the backend can remove. Only a read by ID does.
//
// A provider's name may have pointed at several backends, and the ID does not say which has the instance. So an
// Unlisted collects the answers of all of them.
type Unlisted struct {
	statedir.KnownInstance

	exists    bool
	lostMarks bool
	missed    bool // a backend does not have it
	// refusal is a permanent error, as from a backend for which the ID means nothing. failure is any other.
	refusal, failure error
}

// KnownOf returns the instance of a proxy. Its ID is empty if there is none.
func KnownOf(p v1.Proxy) statedir.KnownInstance {
	m := p.Metadata
	return statedir.KnownInstance{
		Provider: p.Spec.Provider, ID: p.Status.ProviderID, UID: m.UID, Owner: m.Namespace + "/" + m.Name,
		Deleting: p.Status.Phase == v1.PhaseDeleting || p.Status.Phase == v1.PhaseReplacing,
	}
}

// Exists reports whether a backend has the instance.
func (u *Unlisted) Exists() bool { return u.exists }

// IsGone reports whether the backends have shown that they do not have the instance.
func (u *Unlisted) IsGone() bool { return u.missed && !u.exists && u.failure == nil }

// String names an instance that is not gone, and says what is known of it.
func (u *Unlisted) String() string {
	name := fmt.Sprintf("%s (%s)", u.ID, u.Owner)
	switch {
	case u.lostMarks:
		return terminal.Clean(name + " exists, but has lost the labels or tags that mark it as this fleet's")
	case u.exists:
		return terminal.Clean(name + " exists, but the provider does not list it; it is new, or has lost a label or tag")
	case u.failure != nil:
		return terminal.Clean(fmt.Sprintf("%s may still exist: %v", name, u.failure))
	default:
		return terminal.Clean(fmt.Sprintf("%s may still exist: %v", name, u.refusal))
	}
}

// ReadUnlisted asks the backend of e for each of the instances.
func (q Query) ReadUnlisted(ctx context.Context, e registry.Entry, all []*Unlisted, retries *retry.Step) {
	ctx = providers.WithLogger(ctx, slog.New(slog.DiscardHandler))
	left := slices.DeleteFunc(slices.Clone(all), (*Unlisted).Exists)
	p, release, err := q.Types.Build(ctx, e, q.Installation)
	defer release()

	// A batch that fails is retried before the next one starts, so a backend that throttles gets few requests.
	for err == nil && len(left) > 0 {
		n := min(len(left), maxConcurrentReads)
		batch := left[:n]
		err = retries.Do(ctx, func() (err error) {
			batch, err = q.readBatch(ctx, p, batch)
			return err
		})
		left = slices.Concat(batch, left[n:])
	}
	for _, u := range left {
		u.failure = err
	}
}

// readBatch returns the instances that are worth another attempt, and the error that asks for the longest wait.
func (q Query) readBatch(ctx context.Context, p providers.Provider, batch []*Unlisted) (again []*Unlisted, err error) {
	errs := make([]error, len(batch))
	var reads sync.WaitGroup
	for n, u := range batch {
		reads.Go(func() { errs[n] = u.read(ctx, p, q.Installation) })
	}
	reads.Wait()

	for n, u := range batch {
		if errs[n] == nil {
			continue
		}
		again = append(again, u)
		if err == nil || providers.RetryAfter(errs[n]) > providers.RetryAfter(err) {
			err = errs[n]
		}
	}
	return again, err
}

// read notes the answer of one backend, or returns an error that may pass.
func (u *Unlisted) read(ctx context.Context, p providers.Provider, installation string) error {
	ctx, cancel := context.WithTimeout(ctx, teardown.CallTimeout)
	defer cancel()
	found, err := p.Get(ctx, u.ID)
	switch {
	case providers.IsCreateFailed(err), errors.Is(err, providers.ErrNotFound):
		u.missed = true
	case errors.Is(err, providers.ErrPermanent):
		u.refusal = err
	case err != nil:
		return err
	case found.UID != "" && found.UID != u.UID: // the backend has given the ID to another instance
		u.missed = true
	case found.Deleting:
		return errStillDeleting
	default:
		u.exists = true
		u.lostMarks = found.UID == "" || found.Installation != installation
	}
	return nil
}

// WithUnlisted returns l with those instances of the proxies that it lacks, and that one read does not show to be gone.
func (q Query) WithUnlisted(ctx context.Context, l Listing, proxies []v1.Proxy) Listing {
	listed := map[string]bool{}
	for _, r := range l.Resources {
		listed[r.ID] = true
	}
	failing := map[string]bool{} // their error already says that instances may be left
	for _, b := range l.Backends {
		failing[b.Name] = failing[b.Name] || b.Err != nil
	}
	byProvider := map[string][]*Unlisted{}
	for _, p := range proxies {
		known := KnownOf(p)
		if known.ID != "" && !listed[known.ID] && !failing[known.Provider] {
			byProvider[known.Provider] = append(byProvider[known.Provider], &Unlisted{KnownInstance: known})
		}
	}

	for _, b := range l.Backends {
		if unlisted := byProvider[b.Name]; len(unlisted) > 0 {
			q.ReadUnlisted(ctx, b.Entries[0], unlisted, retry.Begin(0, nil))
		}
	}
	for _, b := range l.Backends {
		l.Unlisted = append(l.Unlisted, slices.DeleteFunc(byProvider[b.Name], (*Unlisted).IsGone)...)
		delete(byProvider, b.Name)
	}
	return l
}
