// Package manifest decodes and validates YAML and JSON files of proxies and Pools.
package manifest

import (
	"errors"
	"fmt"
	"io"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/document"
)

const maxFileBytes = 16 << 20

var fileFormat = document.Format{
	Limit:  maxFileBytes,
	Public: func(path string) bool { return !strings.Contains(path, "cloudInit") },
}

// Entry is a Proxy or a Pool.
type Entry struct {
	Proxy *v1.Proxy // nil for a Pool
	Pool  *v1.Pool  // nil for a Proxy
	// Source is the file, the 1-based document number and the list index.
	Source string
}

// Metadata returns the metadata of the Proxy or the Pool.
func (e Entry) Metadata() v1.Metadata {
	if e.Pool != nil {
		return e.Pool.Metadata
	}
	return e.Proxy.Metadata
}

// Name returns namespace/name, after the word "pool" for a Pool.
func (e Entry) Name() string {
	name := e.Metadata().Namespace + "/" + e.Metadata().Name
	if e.Pool != nil {
		return "pool " + name
	}
	return name
}

// Specs returns the spec of a proxy, or those of a Pool's members.
func (e Entry) Specs() (specs []v1.ProxySpec) {
	if e.Pool == nil {
		return []v1.ProxySpec{e.Proxy.Spec}
	}
	for _, place := range e.Pool.Spec.Entries() {
		specs = append(specs, e.Pool.Spec.Template.MemberSpec(place))
	}
	return specs
}

// Decode reads every object of a YAML or JSON stream, with namespace as the default. It allows
// duplicates. Errors name the file, document, line, field and value, but never a value under
// cloudInit.
func Decode(file string, r io.Reader, namespace string) ([]Entry, error) {
	text, err := limitfile.ReadAll(r, file, maxFileBytes)
	if _, tooLarge := errors.AsType[*limitfile.TooLargeError](err); tooLarge {
		return nil, err
	} else if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	d, count := decoder{namespace: namespace}, 0
	for v, err := range fileFormat.Documents(text) {
		if err != nil {
			return nil, document.In(file, err)
		}
		count++
		if err := d.add(v, fmt.Sprintf("%s: document %d", file, count)); err != nil {
			return nil, err
		}
	}
	if len(d.entries) == 0 {
		return nil, fmt.Errorf("%s: contains no proxies or pools", file)
	}
	return d.entries, nil
}

// Split returns the proxies and the Pools of the entries.
func Split(all []Entry) (proxies []v1.Proxy, pools []v1.Pool) {
	for _, e := range all {
		if e.Pool != nil {
			pools = append(pools, *e.Pool)
		} else {
			proxies = append(proxies, *e.Proxy)
		}
	}
	return proxies, pools
}

// CheckUnique rejects entries that share a kind, namespace and name.
func CheckUnique(all []Entry) error {
	seen := map[string]string{}
	for _, e := range all {
		if first, duplicate := seen[e.Name()]; duplicate {
			return fmt.Errorf("%s: metadata.name: %q of namespace %q is a duplicate; first defined in %s",
				e.Source, e.Metadata().Name, e.Metadata().Namespace, first)
		}
		seen[e.Name()] = e.Source
	}
	return nil
}
