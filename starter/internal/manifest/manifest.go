// Package manifest decodes and validates YAML and JSON files of proxies.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"go.yaml.in/yaml/v3"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const maxFileBytes = 16 << 20

// Entry is a proxy and its source: the file, the 1-based document number and the list index.
type Entry struct {
	v1.Proxy
	Source string
}

// DecodeProxies reads every proxy of a YAML or JSON stream, with namespace as the default.
// Errors name the file, document, field and value, but never a value under spec.cloudInit.
func DecodeProxies(file string, r io.Reader, namespace string) ([]v1.Proxy, error) {
	all, err := Decode(file, r, namespace)
	if err == nil {
		err = CheckUnique(all)
	}
	if err != nil {
		return nil, err
	}
	return Proxies(all), nil
}

// Decode is like DecodeProxies, but records the source of each proxy and allows duplicates.
func Decode(file string, r io.Reader, namespace string) ([]Entry, error) {
	text, err := io.ReadAll(io.LimitReader(r, maxFileBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", file, err)
	case len(text) > maxFileBytes:
		return nil, fmt.Errorf("%s: is larger than %d MiB", file, maxFileBytes>>20)
	}
	nodes, err := splitDocuments(text)
	var all []Entry
	for i, n := range nodes {
		entries, err := decodeDocument(n, fmt.Sprintf("%s: document %d", file, i+1), namespace)
		if err != nil {
			return nil, err
		}
		all = append(all, entries...)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: document %d: %w", file, len(nodes)+1, err)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s: contains no proxies", file)
	}
	return all, nil
}

// Proxies returns the proxies of the entries.
func Proxies(all []Entry) []v1.Proxy {
	proxies := make([]v1.Proxy, 0, len(all))
	for _, p := range all {
		proxies = append(proxies, p.Proxy)
	}
	return proxies
}

// CheckUnique rejects entries that share a namespace and name.
func CheckUnique(all []Entry) error {
	seen := map[[2]string]string{}
	for _, p := range all {
		name := [2]string{p.Metadata.Namespace, p.Metadata.Name}
		if first, duplicate := seen[name]; duplicate {
			return fmt.Errorf("%s: metadata.name: %q of namespace %q is a duplicate; first defined in %s",
				p.Source, p.Metadata.Name, p.Metadata.Namespace, first)
		}
		seen[name] = p.Source
	}
	return nil
}

// splitDocuments parses a stream. On error it also returns the preceding documents.
func splitDocuments(text []byte) (nodes []*yaml.Node, jsonErr error) {
	if bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
		text, jsonErr = jsonAsYAML(text)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		n := new(yaml.Node)
		switch err := decoder.Decode(n); {
		case errors.Is(err, io.EOF):
			return nodes, jsonErr
		case err != nil:
			return nodes, syntaxError(err)
		}
		nodes = append(nodes, n.Content[0])
	}
}

// jsonAsYAML re-encodes a stream of JSON values for the YAML parser, which rejects tab
// indentation and some JSON escapes. On error it also returns the preceding values.
func jsonAsYAML(text []byte) ([]byte, error) {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	var out bytes.Buffer
	for {
		var value any
		switch err := decoder.Decode(&value); {
		case errors.Is(err, io.EOF):
			return out.Bytes(), nil
		case err != nil:
			return out.Bytes(), fmt.Errorf("invalid JSON: %w", err)
		}
		out.WriteString("---\n")
		if err := json.NewEncoder(&out).Encode(value); err != nil {
			return nil, err
		}
	}
}

// syntaxError strips quoted input, which may be a secret, from a parser error.
func syntaxError(err error) error {
	text, _, _ := strings.Cut(err.Error(), "'")
	return errors.New("invalid YAML: " + strings.TrimPrefix(strings.TrimSpace(text), "yaml: "))
}

// decodeDocument reads a Proxy, or a list of them as "get -o json" prints it:
// {"items": […]}.
func decodeDocument(n *yaml.Node, source, namespace string) (all []Entry, _ error) {
	if n.Kind != yaml.MappingNode || len(n.Content) != 2 || n.Content[0].Value != "items" ||
		n.Content[1].Kind != yaml.SequenceNode {
		return decodeAt(n, source, namespace)
	}
	for i, item := range n.Content[1].Content {
		one, err := decodeAt(item, fmt.Sprintf("%s: items[%d]", source, i), namespace)
		if err != nil {
			return nil, err
		}
		all = append(all, one...)
	}
	return all, nil
}

// decodeAt returns one Proxy, or none for an empty document.
func decodeAt(n *yaml.Node, source, namespace string) ([]Entry, error) {
	p, err := decodeProxy(n, namespace)
	switch {
	case err != nil:
		return nil, fmt.Errorf("%s: %w", source, err)
	case p == nil:
		return nil, nil
	default:
		return []Entry{{*p, source}}, nil
	}
}

// decodeProxy returns nil for an empty document.
func decodeProxy(n *yaml.Node, namespace string) (*v1.Proxy, error) {
	if n.Tag == "!!null" {
		return nil, nil //nolint:nilnil // an empty document is valid
	}
	var p v1.Proxy
	if err := checkShape(n, &p); err != nil {
		return nil, err
	}
	var value any
	if err := n.Decode(&value); err != nil {
		return nil, syntaxError(err)
	}
	asJSON, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	if err := json.Unmarshal(asJSON, &p); err != nil {
		return nil, errors.New("is not a valid Proxy") // the decoder's error may quote a secret
	}
	if p.Metadata.Namespace == "" {
		p.Metadata.Namespace = namespace
	}
	return &p, errors.Join(p.Metadata.Validate(), p.Spec.ValidateIn(p.Metadata.Namespace))
}
