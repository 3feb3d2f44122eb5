// Package speccheck decides whether a submitted Proxy or Pool could work. It adds to the checks of
// api/v1 those that need the code which later uses a value. It does no I/O.
//
// Stored specs may predate these checks, so only the validation of api/v1 may be applied to them.
package speccheck

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxSpecBytes limits a spec's JSON encoding. Temporal accepts 2 MiB per request, and
// update-with-start carries the spec twice.
const maxSpecBytes = 900 << 10

// maxLabels limits each set of labels. A Pool has two sets, and update-with-start carries each three times. With
// the longest keys and values, they still fit beside a spec of maxSpecBytes.
const maxLabels = 100

// Proxy returns nil or a *v1.FieldError about the metadata or the spec.
func Proxy(p v1.Proxy) error {
	return cmp.Or(Metadata(p.Metadata), ProxySpec(p.Spec, p.Metadata.Namespace))
}

// Metadata returns nil or a *v1.FieldError about the names or the labels.
func Metadata(m v1.Metadata) error {
	if err := LabelCount(m.Labels); err != nil {
		return err
	}
	return m.Validate()
}

// LabelCount returns nil or a *v1.FieldError about the number of a resource's labels. Call it before their syntax is
// checked: for as many as Temporal delivers, that takes long enough to trip a workflow's deadlock detector.
func LabelCount(labels map[string]string) error { return checkLabelCount("metadata.labels", labels) }

// PoolLabelCount is LabelCount for the labels of a Pool and of its template.
func PoolLabelCount(p v1.Pool) error {
	return cmp.Or(LabelCount(p.Metadata.Labels), checkLabelCount("spec.template.labels", p.Spec.Template.Labels))
}

func checkLabelCount(field string, labels map[string]string) error {
	if len(labels) > maxLabels {
		return &v1.FieldError{
			Field: field, Value: fmt.Sprintf("%d labels", len(labels)),
			Problem: fmt.Sprintf("is more than %d; remove some", maxLabels),
		}
	}
	return nil
}

// ProxySpec returns nil or a *v1.FieldError about the spec of a proxy in the given namespace.
func ProxySpec(s v1.ProxySpec, namespace string) error {
	if err := s.ValidateIn(namespace); err != nil {
		return err
	}
	return checkSpec("spec", s)
}

// Pool returns nil or a *v1.FieldError about the kind, the metadata or the spec.
func Pool(p v1.Pool) error {
	if err := PoolLabelCount(p); err != nil {
		return err
	}
	if err := p.Validate(); err != nil {
		return err
	}
	return checkSpec("spec.template.spec", p.Spec.Template.Spec)
}

func checkSpec(field string, s v1.ProxySpec) error {
	return cmp.Or(checkTarget(field+".healthCheck.target", s.HealthCheck.Target), checkSize(field+".cloudInit", s))
}

func checkTarget(field, target string) error {
	if _, err := probe.ParseTarget(target); err != nil {
		reason := cmp.Or(errors.Unwrap(err), err) // without the repeated target
		return &v1.FieldError{Field: field, Value: target, Problem: "cannot be probed: " + reason.Error()}
	}
	return nil
}

func checkSize(cloudInitField string, s v1.ProxySpec) error {
	raw, err := json.Marshal(s)
	if err == nil && len(raw) > maxSpecBytes {
		return &v1.FieldError{
			Field: cloudInitField, Value: fmt.Sprintf("%d bytes as JSON", len(raw)),
			Problem: fmt.Sprintf("is more than %d; use inlineBase64 or secretRef", maxSpecBytes),
		}
	}
	return err
}
