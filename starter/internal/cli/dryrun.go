package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/policy/specfield"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
)

// dryRunResult describes the effect that apply would have on one proxy or Pool.
type dryRunResult struct {
	Kind      string `json:"kind,omitempty"` // empty for a proxy
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Outcome is wouldCreate, wouldChange or unchanged.
	Outcome string `json:"outcome"`
	// ReplacesInstance is true if the change requires a new instance, or for a Pool, new members.
	ReplacesInstance bool `json:"replacesInstance,omitempty"`
	// Diff is a unified diff of the labels and spec, with user data redacted.
	Diff string `json:"diff,omitempty"`
}

const (
	wouldCreate = "would be created"
	wouldChange = "would be changed"
	unchanged   = "unchanged"
)

// dryRun prints the changes that apply would make.
func (a *app) dryRun(ctx context.Context, f Fleet, entries []manifest.Entry) error {
	var errs []error
	var compared []manifest.Entry
	all := []dryRunResult{}
	for i, e := range entries {
		a.setProgress("comparing %s, %d of %d", e.Name(), i+1, len(entries))
		r, err := dryRunOne(ctx, f, e)
		if err != nil {
			errs = append(errs, fmt.Errorf("apply %s: %w", e.Name(), err))
			continue
		}
		all, compared = append(all, r), append(compared, e)
		if a.isTableOutput() {
			errs = append(errs, a.print(r.text(a.view())))
		}
	}
	if a.output == outputName {
		errs = append(errs, a.printNames(compared))
	} else if !a.isTableOutput() {
		errs = append(errs, a.printResult(all, ""))
	}
	return errors.Join(errs...)
}

func dryRunOne(ctx context.Context, f Fleet, e manifest.Entry) (dryRunResult, error) {
	current, err := getCurrent(ctx, f, e)
	if errors.Is(err, fleet.ErrNotFound) {
		current, err = manifest.Entry{}, nil
	}
	switch {
	case err != nil:
		return dryRunResult{}, err
	case e.Pool != nil:
		return comparePools(current.Pool, *e.Pool)
	default:
		return compare(current.Proxy, *e.Proxy)
	}
}

// compare predicts the result of applying desired. current is nil for a new proxy. A change that
// apply would reject yields a *fleet.ConflictError.
func compare(current *v1.Proxy, desired v1.Proxy) (dryRunResult, error) {
	r := dryRunResult{Namespace: desired.Metadata.Namespace, Name: desired.Metadata.Name, Outcome: wouldCreate}
	currentSpec := v1.ProxySpec{}
	if current != nil {
		currentSpec = current.Spec
	}
	if _, err := desired.Spec.Restored(currentSpec); err != nil {
		return r, err
	}

	desired.Spec = desired.Spec.Redacted()
	if current == nil {
		r.Diff = unifiedDiff(r, nil, editableYAML(desired.Metadata, desired.Spec))
		return r, nil
	}

	old := *current
	old.Spec = old.Spec.Redacted()
	switch {
	case old.Status.Phase == v1.PhaseDeleting:
		return r, deletingConflict("proxy")
	case old.Spec.Provider != desired.Spec.Provider:
		return r, &fleet.ConflictError{
			Field: "spec.provider", Value: desired.Spec.Provider, Problem: "cannot be changed from " + old.Spec.Provider,
		}
	case reflect.DeepEqual(old.Spec, desired.Spec) && maps.Equal(old.Metadata.Labels, desired.Metadata.Labels):
		r.Outcome = unchanged
		return r, nil
	}

	r.Outcome = wouldChange
	r.ReplacesInstance = replacesInstance(old.Spec, desired.Spec)
	r.Diff = unifiedDiff(r, editableYAML(old.Metadata, old.Spec), editableYAML(desired.Metadata, desired.Spec))
	return r, nil
}

func replacesInstance(old, desired v1.ProxySpec) bool {
	return specfield.EffectOf(old, desired) >= specfield.ReplacesInstance
}

// comparePools is compare for a Pool.
func comparePools(current *v1.Pool, desired v1.Pool) (dryRunResult, error) {
	m := desired.Metadata
	r := dryRunResult{Kind: v1.KindPool, Namespace: m.Namespace, Name: m.Name, Outcome: wouldCreate}
	var old v1.Pool
	if current != nil {
		old = *current
	}
	if _, err := desired.Spec.Restored(old.Spec); err != nil {
		return r, err
	}
	old, desired = redactPool(old), redactPool(desired)
	before, after := editableYAML(old.Metadata, old.Spec), editableYAML(m, desired.Spec)
	switch {
	case current == nil:
		r.Diff = unifiedDiff(r, nil, after)
	case old.Status.Phase == v1.PoolDeleting:
		return r, deletingConflict("pool")
	case bytes.Equal(before, after):
		r.Outcome = unchanged
	default:
		r.Outcome = wouldChange
		r.Diff = unifiedDiff(r, before, after)
		r.ReplacesInstance = replacesMembers(old.Spec, desired.Spec)
	}
	return r, nil
}

// replacesMembers reports whether the members of some entry of old fit no entry of desired.
func replacesMembers(old, desired v1.PoolSpec) bool {
	return slices.ContainsFunc(old.Entries(), func(from v1.SpreadEntry) bool {
		have := old.Template.MemberSpec(from)
		return !slices.ContainsFunc(desired.Entries(), func(to v1.SpreadEntry) bool {
			return specfield.EffectOf(have, desired.Template.MemberSpec(to)) <= specfield.InPlace
		})
	})
}

func deletingConflict(kind string) error {
	return &fleet.ConflictError{
		Field: "status.phase", Value: string(v1.PhaseDeleting),
		Problem: "does not allow updates; apply again once the " + kind + " is gone",
	}
}

// editableYAML returns the fields that apply can change.
func editableYAML[Spec v1.ProxySpec | v1.PoolSpec](m v1.Metadata, spec Spec) []byte {
	text, err := marshalYAML(struct {
		Labels map[string]string `json:"labels,omitempty"`
		Spec   Spec              `json:"spec"`
	}{m.Labels, spec})
	if err != nil { // not expected: spec was decoded from YAML or JSON
		return []byte(err.Error())
	}
	return text
}

func unifiedDiff(r dryRunResult, current, desired []byte) string {
	name := r.subject()
	text := diff.Diff(name+" (current)", current, name+" (desired)", desired)
	// Drop the leading "diff old new" line.
	for i, c := range text {
		if c == '\n' {
			return string(text[i+1:])
		}
	}
	return string(text)
}

func (r dryRunResult) subject() string {
	if r.Kind == v1.KindPool {
		return "pool " + r.Namespace + "/" + r.Name
	}
	return r.Namespace + "/" + r.Name
}

func (r dryRunResult) text(v view) string {
	line := r.subject() + " " + r.Outcome
	switch {
	case r.ReplacesInstance && r.Kind == v1.KindPool:
		line += "; members would be replaced"
	case r.ReplacesInstance:
		line += "; its instance would be replaced"
	}
	return line + "\n" + v.Diff(r.Diff)
}
