package tokens

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/document"
)

// item is an Entry as the file holds it.
type item struct {
	Name              string         `yaml:"name"`
	SHA256            string         `yaml:"sha256"`
	Scopes            []access.Scope `yaml:"scopes,flow"`
	Namespaces        []string       `yaml:"namespaces,flow,omitempty"`
	Labels            string         `yaml:"labels,omitempty"`
	Sites             []string       `yaml:"sites,flow,omitempty"`
	SharedSecrets     *[]string      `yaml:"sharedSecrets,flow,omitempty"`
	RequestsPerSecond float64        `yaml:"requestsPerSecond,omitempty"`
}

// file is the layout of a tokens file. Only package access judges its content.
type file struct {
	text    []byte
	doc     *yaml.Node // nil if the file has only comments
	list    *yaml.Node // the value of tokens
	unknown bool       // the text is not one mapping with the key tokens
}

var errUnknownLayout = errors.New("cannot edit this layout; write one YAML document with the key tokens")

func parse(text []byte) *file {
	text = document.StandardOwnFile(plaintext.Decode(text))
	f := &file{text: text}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var doc yaml.Node
		err := decoder.Decode(&doc)
		if errors.Is(err, io.EOF) {
			return f
		}
		if err == nil && isNull(doc.Content[0]) {
			continue
		}
		if err != nil || f.doc != nil || !holdsTokens(doc.Content[0]) {
			return &file{unknown: true}
		}
		f.doc = &doc
		f.list = doc.Content[0].Content[1]
	}
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func holdsTokens(n *yaml.Node) bool {
	return n.Kind == yaml.MappingNode && len(n.Content) == 2 && strings.EqualFold(n.Content[0].Value, "tokens")
}

func (f *file) empty() bool {
	if f.unknown {
		return false
	}
	if f.doc == nil || isNull(f.list) {
		return true
	}
	return f.list.Kind == yaml.SequenceNode && len(f.list.Content) == 0
}

// add returns the text with one more entry. Where it can, it appends to the text, because encoding
// the document again keeps the comments but not the blank lines and indentation.
func (f *file) add(e Entry, hash string) ([]byte, error) {
	if f.unknown {
		return nil, errUnknownLayout
	}
	added := item{e.Name, hash, e.Scopes, e.Namespaces, e.Labels, e.Sites, nil, e.RequestsPerSecond}
	if e.SharedSecrets != nil {
		added.SharedSecrets = &e.SharedSecrets
	}
	var node yaml.Node
	if err := node.Encode(added); err != nil {
		return nil, err
	}
	if f.doc == nil {
		return f.appendText("tokens:\n", "  ", &node)
	}
	if indent, ok := f.blockIndent(); ok {
		return f.appendText("", indent, &node)
	}
	return f.appendNode(&node)
}

var documentEnd = regexp.MustCompile(`(?m)^(---|\.\.\.)`)

// blockIndent returns the indentation of the list, if it is a block sequence that ends the text.
func (f *file) blockIndent() (string, bool) {
	lines := strings.Split(string(f.text), "\n")
	if f.list.Kind != yaml.SequenceNode || f.list.Style != 0 || f.list.Line > len(lines) {
		return "", false
	}
	indent, rest := strings.Repeat(" ", f.list.Column-1), strings.Join(lines[f.list.Line-1:], "\n")
	return indent, strings.HasPrefix(rest, indent+"-") && !documentEnd.MatchString(rest)
}

func (f *file) appendText(added, indent string, entry *yaml.Node) ([]byte, error) {
	encoded, err := encode(&yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{entry}})
	if err != nil {
		return nil, err
	}
	if len(f.text) > 0 && !bytes.HasSuffix(f.text, []byte("\n")) {
		added = "\n" + added
	}
	for line := range strings.Lines(string(encoded)) {
		added += indent + line
	}
	if bytes.Contains(f.text, []byte("\r\n")) {
		added = strings.ReplaceAll(added, "\n", "\r\n")
	}
	return append(f.text, added...), nil
}

func (f *file) appendNode(entry *yaml.Node) ([]byte, error) {
	if f.empty() { // the comment of "tokens: [] # comment" has no place on a block sequence
		key := f.doc.Content[0].Content[0]
		key.LineComment += f.list.LineComment
		*f.list = yaml.Node{Kind: yaml.SequenceNode, HeadComment: f.list.HeadComment, FootComment: f.list.FootComment}
	}
	if f.list.Kind == yaml.MappingNode { // one entry is a list of one
		only := *f.list
		*f.list = yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{&only}}
	}
	f.list.Content = append(f.list.Content, entry)
	if json.Valid(f.text) {
		quoteStrings(entry)
	}
	return f.encodeAgain()
}

// encodeAgain returns the text of the edited document. A JSON file stays JSON.
func (f *file) encodeAgain() ([]byte, error) {
	text, err := encode(f.doc)
	if err != nil || !json.Valid(f.text) {
		return text, err
	}
	var out bytes.Buffer
	err = json.Indent(&out, text, "", "  ")
	return out.Bytes(), err
}

// quoteStrings makes a node valid JSON inside a flow collection.
func quoteStrings(n *yaml.Node) {
	if n.ShortTag() == "!!str" {
		n.Style = yaml.DoubleQuotedStyle
	}
	for _, child := range n.Content {
		quoteStrings(child)
	}
}

func encode(n *yaml.Node) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	err := errors.Join(encoder.Encode(n), encoder.Close())
	return out.Bytes(), err
}
