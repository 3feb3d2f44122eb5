// Package apply applies a manifest when a fleet starts, and remembers what it has applied.
package apply

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// Record maps the name of each object that a run has applied to a digest of its document.
// It tells an object that the user has deleted from one that was never created.
type Record map[string]string

// LoadRecord returns an empty record if nothing has been applied.
func LoadRecord(state *statedir.Dir) (Record, error) {
	record := Record{}
	text, err := limitfile.Read(state.Path(statedir.AppliedFile), statedir.MaxFileBytes)
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", state.Path(statedir.AppliedFile), err)
	}
	return record, nil
}

// Update records e, and reports whether it differs from the last record.
func (a Record) Update(e manifest.Entry) (changed bool, _ error) {
	e.Source = "" // moving a document does not change it
	text, err := json.Marshal(e)
	sum := sha256.Sum256(text)
	last := a[e.Name()]
	a[e.Name()] = hex.EncodeToString(sum[:])
	return last != a[e.Name()], err
}

// Remember stores the name of an object that was applied during a run, so that its removal from the file is noticed
// after a restart too. The name gets no digest, so the next start applies the document, as it does with any new one.
func Remember(state *statedir.Dir, name string) error {
	record, err := LoadRecord(state)
	if _, isKnown := record[name]; isKnown || err != nil {
		return err
	}
	record[name] = ""
	return statedir.WriteJSON(state.Path(statedir.AppliedFile), record)
}

// EditPolicy decides the fate of an object that was changed through the CLI or the API while its
// document stayed the same.
type EditPolicy bool

// The values of EditPolicy.
const (
	KeepEdits EditPolicy = false
	UndoEdits EditPolicy = true
)

// ReadyLine is printed last when the fleet is ready. Scripts wait for it.
const ReadyLine = "egressfleet is ready"

// Timeout bounds the attempts to apply one document.
const Timeout = time.Minute

// Options configures Manifest.
type Options struct {
	State *statedir.Dir
	Edits EditPolicy
	Logf  func(format string, args ...any)
	// Applied, if not nil, is called with each document that has been applied, and its object as it was. That is zero
	// if there was none.
	Applied func(before, after manifest.Entry)
}

// Manifest applies new and changed documents. An object that the user has deleted stays deleted until its document
// changes. A document that fails does not hold up the others, and is tried again at the next start.
//
// It returns the documents whose objects exist, also with an error.
func Manifest(
	ctx context.Context, client *fleet.Client, entries []manifest.Entry, opts Options,
) (applied []manifest.Entry, _ error) {
	record, err := LoadRecord(opts.State)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, e := range entries {
		next := maps.Clone(record)
		wanted, err := next.apply(ctx, client, e, opts)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", e.Name(), err))
			continue
		case wanted:
			applied = append(applied, e)
		default:
			opts.Logf("  %s was deleted, and is not created again", e.Name())
		}
		record = next
	}
	errs = append(errs, statedir.WriteJSON(opts.State.Path(statedir.AppliedFile), record))
	return applied, errors.Join(errs...)
}

// apply records e and applies it if needed. wanted is false if the user has deleted its object.
func (a Record) apply(
	ctx context.Context, client *fleet.Client, e manifest.Entry, opts Options,
) (wanted bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	changed, err := a.Update(e)
	if err != nil {
		return false, err
	}
	before, found, err := Current(ctx, client, e)
	if err != nil {
		return false, err
	}
	if !changed && (!found || opts.Edits == KeepEdits) {
		return found, nil
	}
	if err := applyEntry(ctx, client, e); err != nil {
		return true, err
	}
	if opts.Applied != nil {
		opts.Applied(before, e)
	}
	return true, nil
}

// Current returns the object with the kind and the name of e, unless there is none or it is being deleted. It retries
// until ctx is done.
func Current(ctx context.Context, client *fleet.Client, e manifest.Entry) (object manifest.Entry, found bool, _ error) {
	m := e.Metadata()
	err := wait.Poll(ctx, func(ctx context.Context) (err error) {
		if e.Pool != nil {
			var p v1.Pool
			p, err = client.GetPool(ctx, m.Namespace, m.Name)
			object.Pool = &p
			found = err == nil && p.Status.Phase != v1.PoolDeleting
		} else {
			var p v1.Proxy
			p, err = client.Get(ctx, m.Namespace, m.Name)
			object.Proxy = &p
			found = err == nil && p.Status.Phase != v1.PhaseDeleting
		}
		if errors.Is(err, fleet.ErrNotFound) {
			return nil
		}
		return err
	})
	if !found {
		return manifest.Entry{}, false, err
	}
	return object, true, nil
}

func applyEntry(ctx context.Context, client *fleet.Client, e manifest.Entry) error {
	if e.Pool != nil {
		return applyObject(ctx, client.ApplyPool, *e.Pool)
	}
	return applyObject(ctx, client.Apply, *e.Proxy)
}

// applyObject retries while no worker is available or an earlier object of the same name is
// being deleted.
func applyObject[T v1.Proxy | v1.Pool](
	ctx context.Context, apply func(context.Context, T, fleet.Request) (T, bool, error), p T,
) error {
	var final error
	err := wait.Poll(ctx, func(ctx context.Context) error {
		_, _, err := apply(ctx, p, fleet.Request{ID: rand.Text()})
		conflict, _ := errors.AsType[*fleet.ConflictError](err)
		isAboutSpec := conflict != nil && strings.HasPrefix(conflict.Field, "spec.") // no wait resolves that
		mayPass := errors.Is(err, fleet.ErrConflict) && !isAboutSpec
		if errors.Is(err, fleet.ErrUnavailable) || mayPass {
			return err
		}
		final = err
		return nil
	})
	return errors.Join(err, final)
}
