package up

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/explain"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/apply"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/temporal"
)

// leftInFleet describes the objects that came from the Pool file, are no longer in it, and still have instances.
// Applying a file deletes nothing, so a Pool that is renamed there runs twice.
func (w *poolFileWatch) leftInFleet(ctx context.Context, server temporal.Server) (problems []v1.FleetProblem) {
	entries, err := settings.LoadPoolFile()
	if err != nil { // reported as an invalid edit
		return nil
	}
	removed := w.removed(entries)
	if len(removed) == 0 {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, poolFileTimeout)
	defer cancel()
	err = server.WithFleet(ctx, func(client *fleet.Client) error {
		for _, name := range removed {
			object, found, err := apply.Current(ctx, client, entryNamed(name))
			switch {
			case err != nil:
				return err
			case !found:
				w.markDeleted(name)
			case object.Pool == nil || object.Pool.Spec.Size() > 0:
				problems = append(problems, leftProblem(object))
			}
		}
		return nil
	})

	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil { // otherwise the earlier problems stay, or they would be announced as resolved
		w.left = problems
	}
	return w.left
}

// removed returns the names that have been applied, and that entries lack.
func (w *poolFileWatch) removed(entries []manifest.Entry) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, e := range entries {
		delete(w.deleted, e.Name())
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.applied)), func(name string) bool {
		return w.deleted[name] || slices.ContainsFunc(entries, func(e manifest.Entry) bool { return e.Name() == name })
	})
}

func (w *poolFileWatch) markDeleted(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deleted[name] = true
}

// entryNamed is the inverse of manifest.Entry.Name.
func entryNamed(name string) manifest.Entry {
	name, isPool := strings.CutPrefix(name, "pool ")
	var m v1.Metadata
	m.Namespace, m.Name, _ = strings.Cut(name, "/")
	if isPool {
		return manifest.Entry{Pool: &v1.Pool{Metadata: m}}
	}
	return manifest.Entry{Proxy: &v1.Proxy{Metadata: m}}
}

func leftProblem(object manifest.Entry) v1.FleetProblem {
	m := object.Metadata()
	p := v1.FleetProblem{
		Severity: v1.SeverityWarning, Kind: v1.ProblemLeftInFleet,
		Cause: "It was renamed in the file or removed from it, which deletes nothing. A cloud goes on billing for it.",
	}
	subject := "Proxy"
	command := "delete"
	runs := "runs"
	if object.Pool != nil {
		p.Pool = m.Namespace + "/" + m.Name
		subject = "Pool"
		command = "delete pool"
		runs = "keeps " + explain.Plural(object.Pool.Spec.Size(), "member")
	} else {
		p.Proxy = m.Namespace + "/" + m.Name
	}
	name := strings.TrimPrefix(m.Namespace+"/"+m.Name, "default/")
	p.Summary = fmt.Sprintf("%s %s is no longer in %s, but still %s", subject, name, folder.PoolFile, runs)
	p.Next = fmt.Sprintf(`Delete it with "egressfleet %s %s%s", or put it back into the file.`,
		command, m.Name, explain.NamespaceFlag(m))
	return p
}
