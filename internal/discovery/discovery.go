// Package discovery filters, picks from and renders lists of proxy endpoints. It does no I/O. To
// add a format, add a row to renderers.
package discovery

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Format is a value of the ?format= parameter.
type Format string

// Document is a rendered list.
type Document struct {
	ContentType string
	Body        []byte
	// ETag is a quoted weak validator. It does not depend on GeneratedAt or AgeSeconds.
	ETag string
}

type renderer struct {
	contentType string
	// body returns the document, and a copy without timestamps from which the ETag is computed.
	body func(v1.Discovery) (body, etagInput []byte, err error)
}

// hashWholeBody adapts a format that contains no timestamps.
func hashWholeBody(render func(v1.Discovery) ([]byte, error)) func(v1.Discovery) (body, etagInput []byte, err error) {
	return func(list v1.Discovery) (body, etagInput []byte, err error) {
		body, err = render(list)
		return body, body, err
	}
}

// etagBytes is the length to which the SHA-256 is truncated.
const etagBytes = 16

var formats = slices.Sorted(maps.Keys(renderers))

// Formats lists every format, sorted.
func Formats() []Format { return slices.Clone(formats) }

// Render encodes a list. It fails on an unknown format or a time that JSON cannot represent.
func Render(format Format, list v1.Discovery) (Document, error) {
	r, known := renderers[format]
	if !known {
		return Document{}, fmt.Errorf("discovery: unknown format %q", format)
	}
	body, etagInput, err := r.body(list)
	if err != nil {
		return Document{}, fmt.Errorf("discovery as %s: %w", format, err)
	}
	sum := sha256.Sum256(etagInput)
	return Document{r.contentType, body, `W/"` + hex.EncodeToString(sum[:etagBytes]) + `"`}, nil
}

// Endpoints returns the reachable proxies, including unhealthy ones, sorted by namespace and
// name. The result is never nil.
func Endpoints(proxies []*v1.Proxy) []v1.Endpoint {
	endpoints := make([]v1.Endpoint, 0, len(proxies))
	for _, p := range proxies {
		if endpoint, reachable := v1.ReachableOf(*p); reachable {
			endpoints = append(endpoints, endpoint)
		}
	}
	slices.SortFunc(endpoints, func(a, b v1.Endpoint) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name), cmp.Compare(a.UID, b.UID))
	})
	return endpoints
}
