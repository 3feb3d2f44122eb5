package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"reflect"

	"github.com/rogpeppe/go-internal/diff"
	"sigs.k8s.io/yaml"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// dryRunResult describes the effect that apply would have on one proxy.
type dryRunResult struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	// Outcome is wouldCreate, wouldChange or unchanged.
	Outcome string `json:"outcome"`
	// ReplacesInstance is true if the change requires a new instance.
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
func (a *app) dryRun(ctx context.Context, f Fleet, proxies []v1.Proxy) error {
	var errs []error
	all := []dryRunResult{}
	for i, p := range proxies {
		a.setProgress("comparing %s/%s, %d of %d", p.Metadata.Namespace, p.Metadata.Name, i+1, len(proxies))
		r, err := a.dryRunOne(ctx, f, p)
		if err != nil {
			errs = append(errs, fmt.Errorf("apply %s/%s: %w", p.Metadata.Namespace, p.Metadata.Name, err))
			continue
		}
		all = append(all, r)
		if a.isTableOutput() {
			errs = append(errs, a.print(r.text(a.view())))
		}
	}
	if !a.isTableOutput() {
		errs = append(errs, a.printResult(all, ""))
	}
	return errors.Join(errs...)
}

func (a *app) dryRunOne(ctx context.Context, f Fleet, p v1.Proxy) (dryRunResult, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	current, err := f.Get(ctx, p.Metadata.Namespace, p.Metadata.Name)
	if errors.Is(err, fleet.ErrNotFound) {
		return compare(nil, p)
	}
	if err != nil {
		return dryRunResult{}, err
	}
	return compare(&current, p)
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
		r.Diff = unifiedDiff(r, nil, editableYAML(desired))
		return r, nil
	}
	old := *current
	old.Spec = old.Spec.Redacted()
	switch {
	case old.Status.Phase == v1.PhaseDeleting:
		return r, &fleet.ConflictError{
			Field: "status.phase", Value: string(v1.PhaseDeleting),
			Problem: "does not allow updates; apply again once the proxy is gone",
		}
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
	r.Diff = unifiedDiff(r, editableYAML(old), editableYAML(desired))
	return r, nil
}

func replacesInstance(old, desired v1.ProxySpec) bool {
	return old.Placement != desired.Placement || old.Port != desired.Port ||
		!reflect.DeepEqual(old.CloudInit, desired.CloudInit) || !reflect.DeepEqual(old.AuthRef, desired.AuthRef)
}

// editableYAML returns the fields of p that apply can change.
func editableYAML(p v1.Proxy) []byte {
	text, err := yaml.Marshal(struct {
		Labels map[string]string `json:"labels,omitempty"`
		Spec   v1.ProxySpec      `json:"spec"`
	}{p.Metadata.Labels, p.Spec})
	if err != nil { // not expected: p was decoded from YAML or JSON
		return []byte(err.Error())
	}
	return text
}

func unifiedDiff(r dryRunResult, current, desired []byte) string {
	name := r.Namespace + "/" + r.Name
	text := diff.Diff(name+" (current)", current, name+" (desired)", desired)
	// Drop the leading "diff old new" line.
	for i, c := range text {
		if c == '\n' {
			return string(text[i+1:])
		}
	}
	return string(text)
}

func (r dryRunResult) text(v view) string {
	line := r.Namespace + "/" + r.Name + " " + r.Outcome
	if r.ReplacesInstance {
		line += "; its instance would be replaced"
	}
	return line + "\n" + v.Diff(r.Diff)
}
