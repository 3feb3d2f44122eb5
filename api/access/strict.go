package access

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
)

// document is the syntax tree of a tokens file. Decoding into a struct makes a value that
// YAML swallowed look like an omitted one, and an omitted restriction allows everything.
type document struct {
	lines   []string
	nodes   []pathNode // in file order
	aliased map[*yaml.Node]bool
}

type pathNode struct {
	*yaml.Node
	path string // such as tokens[0].labels
	key  string // set if the node is the value of a key
}

var (
	lineBreak = regexp.MustCompile("\r\n|[\r\n\u0085\u2028\u2029]")
	// tagStart matches the source of a tagged node. The parser keeps no trace of the tag
	// in "! gold", which it reads as "gold".
	tagStart = regexp.MustCompile(`^(&\S+\s+)?!`)
)

// parseDocument refuses YAML in which a restriction may have been lost.
func parseDocument(text []byte) (*document, error) {
	var root yaml.Node
	if err := yaml.Unmarshal(text, &root); err != nil {
		return nil, fmt.Errorf("%w; if a value starts with !, & or *, quote it", err)
	}
	if !utf8.Valid(text) && bytes.ContainsRune(text, '!') {
		return nil, errors.New("cannot check a UTF-16 file for YAML tags; save it as UTF-8")
	}
	d := &document{
		lines: lineBreak.Split(strings.TrimPrefix(string(text), "\ufeff"), -1), aliased: map[*yaml.Node]bool{},
	}
	for _, top := range root.Content {
		d.addChildren(pathNode{Node: top})
	}
	for _, n := range d.nodes {
		if err := d.check(n); err != nil {
			return nil, fmt.Errorf("line %d: %s: %w", n.Line, n.path, err)
		}
	}
	return d, nil
}

func (d *document) addChildren(parent pathNode) {
	for i, child := range parent.Content {
		n := pathNode{Node: child, path: parent.path}
		switch {
		case parent.Kind == yaml.SequenceNode:
			n.path += fmt.Sprintf("[%d]", i)
		case i%2 == 1:
			n.key = resolve(parent.Content[i-1]).Value
			n.path = strings.TrimPrefix(n.path+"."+n.key, ".")
		}
		d.aliased[child.Alias] = true
		d.nodes = append(d.nodes, n)
		d.addChildren(n)
	}
}

func (d *document) check(n pathNode) error {
	switch {
	case d.tagged(n.Node):
		return errors.New("YAML reads a value that starts with ! as a tag; quote it, as in '!gold'")
	case n.Kind == yaml.ScalarNode && n.Anchor != "" && !d.aliased[n.Node]:
		return errors.New("YAML reads a value that starts with & as an anchor; quote it or remove the unused anchor")
	default:
		return checkEmpty(n.key, resolve(n.Node))
	}
}

// tagged reports whether n has a tag other than those that leave its text as it is.
func (d *document) tagged(n *yaml.Node) bool {
	if n.Style&yaml.TaggedStyle != 0 {
		return !slices.Contains([]string{"!!str", "!!int", "!!float", "!!seq", "!!map", "!!merge"}, n.Tag)
	}
	if n.Kind == yaml.MappingNode || n.Line > len(d.lines) { // a mapping starts at its first key
		return false
	}
	line := []rune(d.lines[n.Line-1])
	return tagStart.MatchString(string(line[min(n.Column-1, len(line)):]))
}

func checkEmpty(key string, n *yaml.Node) error {
	blank := n.Kind == yaml.ScalarNode && (n.ShortTag() == "!!null" || strings.TrimSpace(n.Value) == "")
	switch key {
	case "namespaces", "labels":
		if blank || n.Kind != yaml.ScalarNode && len(n.Content) == 0 {
			return fmt.Errorf("is empty; give it a value, or remove the key to allow all %s", key)
		}
	case "sharedSecrets":
		if blank {
			return errors.New("is empty; give it a value: [NAME/KEY, ...], or [] to allow none")
		}
	case "": // the decoder skips null keys and list items
		if blank {
			return errors.New("has an empty or null item; give it a value or remove it")
		}
	}
	return nil
}

func resolve(n *yaml.Node) *yaml.Node {
	if n.Alias != nil {
		return n.Alias
	}
	return n
}

// withLine adds the line to an error that starts with a path. A missing key gets the line
// of its parent.
func (d *document) withLine(err error) error {
	line, longest := 1, 0
	for _, n := range d.nodes {
		if len(n.path) > longest && strings.HasPrefix(err.Error(), n.path) {
			line, longest = n.Line, len(n.path)
		}
	}
	return fmt.Errorf("line %d: %w", line, err)
}
