package manifest

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// header holds the fields that every object and list may have.
type header struct {
	APIVersion document.Value `json:"apiVersion"`
	Kind       string         `json:"kind"`
}

// metadata also accepts the fields that Kubernetes tools add. They have no effect.
type metadata struct {
	v1.Metadata
	Annotations       document.Value `json:"annotations" document:"unlisted"`
	CreationTimestamp document.Value `json:"creationTimestamp" document:"unlisted"`
	ManagedFields     document.Value `json:"managedFields" document:"unlisted"`
	ResourceVersion   document.Value `json:"resourceVersion" document:"unlisted"`
	SelfLink          document.Value `json:"selfLink" document:"unlisted"`
}

// object is a Proxy or a Pool as a file has it.
type object[Spec, Status any] struct {
	header
	Metadata metadata `json:"metadata"`
	Spec     Spec     `json:"spec"`
	Status   Status   `json:"status"`
}

// list is the output of "get -o json", a page of the API or a Kubernetes List.
type list struct {
	header
	Items    document.Value `json:"items"`
	Continue document.Value `json:"continue" document:"unlisted"`
	Missing  document.Value `json:"missing" document:"unlisted"`
	Metadata struct {
		Continue        document.Value `json:"continue"`
		ResourceVersion document.Value `json:"resourceVersion"`
		SelfLink        document.Value `json:"selfLink"`
	} `json:"metadata" document:"unlisted"`
}

// maxItems is above the number of objects that fit into a file. It bounds the time spent on
// empty and aliased items.
const maxItems = 300_000

// decoder collects the entries of a file.
type decoder struct {
	namespace string // the default
	entries   []Entry
	visited   int // documents and items
}

// add reads an object, a list of objects or an empty document.
func (d *decoder) add(v document.Value, source string) error {
	d.visited++
	if d.visited > maxItems {
		return document.In(source, v.Errorf("the file has more than %d items; split it", maxItems))
	}
	if v.IsNull() {
		return nil
	}
	kind, err := kindOf(v)
	if err != nil {
		return document.In(source, err)
	}
	if kind == kindList {
		return d.addList(v, source)
	}
	e := Entry{Source: source}
	if kind == v1.KindPool {
		e.Pool, err = d.pool(v)
	} else {
		e.Proxy, err = d.proxy(v)
	}
	d.entries = append(d.entries, e)
	return document.In(source, err)
}

func (d *decoder) addList(v document.Value, source string) error {
	l := list{Items: v}
	if !v.IsList() {
		l.Items = document.Value{}
		if err := v.Decode(&l); err != nil {
			return document.In(source, err)
		}
	}
	items, err := l.Items.Items()
	if err != nil {
		return document.In(source, err)
	}
	for i, item := range items {
		if err := d.add(item.Named(""), fmt.Sprintf("%s: items[%d]", source, i)); err != nil {
			return err
		}
	}
	return nil
}

const kindList = "List"

// kindOf returns v1.KindProxy, v1.KindPool or kindList.
func kindOf(v document.Value) (string, error) {
	kind, err := v.Get("kind").Text()
	if err != nil {
		return "", err
	}
	switch strings.ToLower(kind) {
	case "":
		kind, err = inferKind(v)
	case "proxy":
		kind = v1.KindProxy
	case "pool":
		kind = v1.KindPool
	case "list", "proxylist", "poollist":
		kind = kindList
	default:
		err = v.Get("kind").Invalid("is not supported; use Proxy or Pool")
	}
	return kind, cmp.Or(err, checkAPIVersion(v.Get("apiVersion")))
}

func inferKind(v document.Value) (string, error) {
	switch {
	case v.IsList(), v.Get("items").Exists():
		return kindList, nil
	case v.Get("spec").Get("template").Exists():
		return "", v.Get("kind").Errorf(`is missing, but spec.template belongs to a Pool; add "kind: Pool"`)
	default:
		return v1.KindProxy, nil
	}
}

func checkAPIVersion(v document.Value) error {
	version, err := v.Text()
	if problem := speccheck.APIVersionProblem(version); problem != "" {
		return v.Invalid(problem)
	}
	return err
}

func (d *decoder) proxy(v document.Value) (*v1.Proxy, error) {
	if replicas := v.Get("spec").Get("replicas"); replicas.Exists() {
		return nil, replicas.Errorf(`a Proxy is one instance; for several, use "kind: Pool" ` +
			"and move the other fields of spec to spec.template.spec")
	}
	var o object[v1.ProxySpec, v1.ProxyStatus]
	if err := v.Decode(&o); err != nil {
		return nil, err
	}
	p := &v1.Proxy{Metadata: o.Metadata.Metadata, Spec: o.Spec, Status: o.Status}
	p.Metadata.Namespace = cmp.Or(p.Metadata.Namespace, d.namespace)
	err := errors.Join(speccheck.Metadata(p.Metadata), speccheck.ProxySpec(p.Spec, p.Metadata.Namespace))
	return p, withLines(v, err)
}

func (d *decoder) pool(v document.Value) (*v1.Pool, error) {
	var o object[v1.PoolSpec, v1.PoolStatus]
	if err := v.Decode(&o); err != nil {
		return nil, err
	}
	p := &v1.Pool{Kind: v1.KindPool, Metadata: o.Metadata.Metadata, Spec: o.Spec, Status: o.Status}
	p.Metadata.Namespace = cmp.Or(p.Metadata.Namespace, d.namespace)
	return p, withLines(v, speccheck.Pool(*p))
}

// withLines adds lines to validation errors, which start with their field.
func withLines(v document.Value, err error) error {
	return document.Each(err, func(err error) error { return fmt.Errorf("line %d: %w", v.Locate(err.Error()), err) })
}
