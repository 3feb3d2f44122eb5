package up

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/reload"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// poolFileTimeout is short, because the status waits for it.
const poolFileTimeout = time.Second

// poolFileWatch finds the edits of the Pool file that have not been applied. Unlike the folder's other files, that one
// takes effect only by "egressfleet apply" or the next start.
//
// A document that differs from its object is not enough, because "egressfleet scale" has the same result. An edit is
// unapplied from when the document changes until its object is first seen to match it.
type poolFileWatch struct {
	mu      sync.Mutex
	state   *statedir.Dir
	applied apply.Record // nil until begin
	// deleted has the names in applied that neither the file nor the fleet has any more.
	deleted map[string]bool
	left    []v1.FleetProblem // as of Temporal's last answer
}

// begin must follow the start's own attempt to apply the file. If the start has withheld it, because that could create
// a second set of instances, the status must not advise applying it either.
func (w *poolFileWatch) begin(state *statedir.Dir, entries []manifest.Entry, withheld bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.state = state
	w.deleted = map[string]bool{}
	if !withheld {
		w.applied, _ = apply.LoadRecord(state) // applying has reported the error
		return
	}
	w.applied = apply.Record{}
	for _, e := range entries {
		_, _ = w.applied.Update(e)
	}
}

func (w *poolFileWatch) problems(ctx context.Context, server temporal.Server) []v1.FleetProblem {
	advice := `run "egressfleet apply -f ` + folder.PoolFile + `"`
	entries, err := settings.LoadPoolFile()
	if reload.LacksDescriptors(err) {
		return []v1.FleetProblem{status.TooManyOpenFiles(err.Error())}
	}
	if err != nil {
		return []v1.FleetProblem{{
			Severity: v1.SeverityWarning, Kind: v1.ProblemInvalidEdit, Cause: explain.Clean(err.Error()),
			Key:     status.FileKey("pool"),
			Summary: "The edited " + folder.PoolFile + " is invalid", Next: "Correct the file, and " + advice + ".",
		}}
	}
	names := w.unapplied(ctx, server, entries)
	if len(names) == 0 {
		return nil
	}
	return []v1.FleetProblem{{
		Severity: v1.SeverityWarning, Kind: v1.ProblemUnappliedEdit, Summary: folder.PoolFile + " has unapplied edits",
		Key:   status.Key(v1.ProblemUnappliedEdit, "pool"),
		Cause: "The file has changed for " + strings.Join(names, ", ") + ", and saving it does not apply it.",
		Next:  "To apply it, " + advice + "; --dry-run shows the difference.",
	}}
}

// unapplied asks Temporal only while a document has changed.
func (w *poolFileWatch) unapplied(
	ctx context.Context, server temporal.Server, entries []manifest.Entry,
) (names []string) {
	ctx, cancel := context.WithTimeout(ctx, poolFileTimeout)
	defer cancel()
	for _, e := range entries {
		if !w.isEdited(e) {
			continue
		}
		matches := false
		_ = server.WithFleet(ctx, func(client *fleet.Client) error { // without Temporal, it is not known to be applied
			matches = matchesObject(ctx, client, e)
			return nil
		})
		if matches {
			w.markApplied(e)
		} else {
			names = append(names, e.Name())
		}
	}
	return names
}

func (w *poolFileWatch) isEdited(e manifest.Entry) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.applied == nil {
		return false
	}
	changed, _ := maps.Clone(w.applied).Update(e) // a decoded document can be encoded
	return changed
}

func (w *poolFileWatch) markApplied(e manifest.Entry) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, _ = w.applied.Update(e)
	if w.state.Has(statedir.AppliedFile) { // which says that the database has a fleet
		_ = apply.Remember(w.state, e.Name()) // after a failure, only this run knows
	}
}

// matchesObject reports whether applying e would change nothing. A redacted cloud-init keeps its digest.
func matchesObject(ctx context.Context, client *fleet.Client, e manifest.Entry) bool {
	m := e.Metadata()
	if e.Pool != nil {
		p, err := client.GetPool(ctx, m.Namespace, m.Name)
		return err == nil && maps.Equal(p.Metadata.Labels, m.Labels) && sameJSON(p.Spec.Redacted(), e.Pool.Spec.Redacted())
	}
	p, err := client.Get(ctx, m.Namespace, m.Name)
	return err == nil && maps.Equal(p.Metadata.Labels, m.Labels) && sameJSON(p.Spec.Redacted(), e.Proxy.Spec.Redacted())
}

// sameJSON does not tell an empty list or map from none, and neither does the stored object.
func sameJSON[Spec v1.PoolSpec | v1.ProxySpec](a, b Spec) bool {
	textA, errA := json.Marshal(a)
	textB, errB := json.Marshal(b)
	return errors.Join(errA, errB) == nil && bytes.Equal(textA, textB)
}
