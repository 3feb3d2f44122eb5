package config

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"go.yaml.in/yaml/v3"
)

// applyFile overrides the defaults from a YAML file. It rejects unknown and duplicate keys,
// naming the file and line.
func (l *layers) applyFile(path string) error {
	if path == "" {
		return nil
	}
	f, err := os.Open(path) //nolint:gosec // the operator names the file
	if err != nil {
		return fmt.Errorf("configuration file: %w", err)
	}
	defer func() { _ = f.Close() }()
	decoder := yaml.NewDecoder(f)
	var doc, extra yaml.Node
	switch err := decoder.Decode(&doc); {
	case errors.Is(err, io.EOF): // empty file
		return nil
	case err != nil:
		return fmt.Errorf("%s: %w", path, err)
	}
	if err := decoder.Decode(&extra); !errors.Is(err, io.EOF) {
		return fmt.Errorf("%s: holds more than one YAML document", path)
	}
	r := fileReader{path: path, layers: l, keys: map[string]bool{}}
	for _, s := range settings() {
		r.keys[s.key] = true
	}
	r.section("", doc.Content[0])
	return errors.Join(r.errs...)
}

// fileReader walks one file.
type fileReader struct {
	path   string
	layers *layers
	keys   map[string]bool
	errs   []error
}

func (r *fileReader) errorf(n *yaml.Node, format string, args ...any) {
	r.errs = append(r.errs, fmt.Errorf("%s:%d: %s", r.path, n.Line, fmt.Sprintf(format, args...)))
}

// section reads the keys of one mapping; prefix is "" or "api.".
func (r *fileReader) section(prefix string, n *yaml.Node) {
	if n.Kind != yaml.MappingNode {
		r.errorf(n, "%s: %q is not a mapping", sectionName(prefix), n.Value)
		return
	}
	seen := map[string]bool{}
	for i := 0; i+1 < len(n.Content); i += 2 {
		name, value := n.Content[i], n.Content[i+1]
		key := prefix + name.Value
		switch {
		case seen[key]:
			r.errorf(name, "%s: duplicate key", key)
		case r.keys[key]:
			r.value(key, value)
		case r.isSection(key):
			r.section(key+".", value)
		default:
			r.errorf(name, "%s: unknown key; \"worker config\" prints all keys", key)
		}
		seen[key] = true
	}
}

// value reads one setting. A list is equivalent to a comma-separated string.
func (r *fileReader) value(key string, n *yaml.Node) {
	text := n.Value
	switch {
	case n.Kind == yaml.SequenceNode && (key == "roles" || key == "codec.origins" || key == keySources):
		items := make([]string, len(n.Content))
		for i, item := range n.Content {
			if item.Kind != yaml.ScalarNode {
				r.errorf(item, "%s: entry %d is not a single value", key, i+1)
			}
			items[i] = item.Value
		}
		text = strings.Join(items, ",")
	case n.Kind != yaml.ScalarNode:
		r.errorf(n, "%s: is not a single value", key)
		return
	case n.Tag == "!!null": // a key without a value keeps the default
		return
	}
	r.layers.put(key, text, fmt.Sprintf("%s:%d", r.path, n.Line))
}

func (r *fileReader) isSection(key string) bool {
	for known := range r.keys {
		if strings.HasPrefix(known, key+".") {
			return true
		}
	}
	return false
}

func sectionName(prefix string) string {
	if prefix == "" {
		return "the file"
	}
	return strings.TrimSuffix(prefix, ".")
}
