package standalone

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
	"os"
	"strings"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/fleet"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// readManifest returns the proxies and Pools of a file.
func readManifest(path string) ([]manifest.Entry, error) {
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return nil, err
	}
	defer f.Close()
	entries, err := manifest.Decode(path, f, "default")
	if err != nil {
		return nil, err
	}
	return entries, manifest.CheckUnique(entries)
}

// appliedRecord maps the name of each object that a run has applied to a digest of its document.
// It tells an object that the user has deleted from one that was never created.
type appliedRecord map[string]string

func loadApplied(state *statedir.Dir) (appliedRecord, error) {
	record := appliedRecord{}
	text, err := limitfile.Read(state.Path(statedir.AppliedFile), statedir.MaxFileBytes)
	if err == nil {
		err = json.Unmarshal(text, &record)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w", state.Path(statedir.AppliedFile), err)
	}
	return record, nil
}

// update records e, and reports whether it differs from the last record.
func (a appliedRecord) update(e manifest.Entry) (changed bool, _ error) {
	e.Source = "" // moving a document does not change it
	text, err := json.Marshal(e)
	sum := sha256.Sum256(text)
	last := a[e.Name()]
	a[e.Name()] = hex.EncodeToString(sum[:])
	return last != a[e.Name()], err
}

// editPolicy decides the fate of an object that was changed through the CLI or the API while its
// document stayed the same.
type editPolicy bool

const (
	keepEdits editPolicy = false
	undoEdits editPolicy = true
)

// applyTimeout bounds the attempts to apply one document.
const applyTimeout = time.Minute

// applyManifest applies new and changed documents, and sets r.applied. An object that the user has
// deleted stays deleted until its document changes. A document that fails does not hold up the others, and is
// tried again at the next start.
func (r *runner) applyManifest(
	ctx context.Context, client *fleet.Client, entries []manifest.Entry, policy editPolicy,
) error {
	record, err := loadApplied(r.state)
	if err != nil {
		return err
	}
	var errs []error
	for _, e := range entries {
		next := maps.Clone(record)
		wanted, err := next.apply(ctx, client, e, policy)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", e.Name(), err))
			continue
		case wanted:
			r.applied = append(r.applied, e)
		default:
			r.logf("  %s was deleted, and is not created again", e.Name())
		}
		record = next
	}
	errs = append(errs, statedir.WriteJSON(r.state.Path(statedir.AppliedFile), record))
	return errors.Join(errs...)
}

// apply records e and applies it if needed. wanted is false if the user has deleted its object.
func (a appliedRecord) apply(
	ctx context.Context, client *fleet.Client, e manifest.Entry, policy editPolicy,
) (wanted bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	changed, err := a.update(e)
	if err != nil {
		return false, err
	}
	if !changed {
		found, err := exists(ctx, client, e)
		if err != nil || !found || policy == keepEdits {
			return found, err
		}
	}
	return true, applyEntry(ctx, client, e)
}

// exists reports whether an object exists and is not being deleted.
func exists(ctx context.Context, client *fleet.Client, e manifest.Entry) (found bool, _ error) {
	m := e.Metadata()
	err := poll(ctx, func(ctx context.Context) (err error) {
		if e.Pool != nil {
			var p v1.Pool
			p, err = client.GetPool(ctx, m.Namespace, m.Name)
			found = err == nil && p.Status.Phase != v1.PoolDeleting
		} else {
			var p v1.Proxy
			p, err = client.Get(ctx, m.Namespace, m.Name)
			found = err == nil && p.Status.Phase != v1.PhaseDeleting
		}
		if errors.Is(err, fleet.ErrNotFound) {
			return nil
		}
		return err
	})
	return found, err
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
	err := poll(ctx, func(ctx context.Context) error {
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
