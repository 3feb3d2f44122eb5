package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxJSONNodes bounds the time and memory that a JSON file takes.
const maxJSONNodes = 2_000_000

// checkJSON verifies the syntax of a stream of JSON values.
func checkJSON(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	for {
		start := decoder.InputOffset()
		err := decoder.Decode(new(json.RawMessage))
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return jsonError(text, int(start))
		}
	}
}

// jsonError describes the invalid value at start without quoting it.
func jsonError(text []byte, start int) error {
	// Unlike a Decoder, Unmarshal reports a reliable offset.
	err, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text[start:], new(json.RawMessage)))
	if !ok || strings.HasPrefix(err.Error(), "unexpected end") {
		return errorAt(lineAfter(bytes.TrimSpace(text)), "invalid JSON: the file ends early; close every quote and bracket")
	}
	offset := start + int(err.Offset) - 1
	if strings.Contains(err.Error(), "max depth") {
		return tooDeep(lineAt(text, offset))
	}
	return errorAt(lineAt(text, offset),
		"invalid JSON at column %d; check the commas, quotes and brackets, and remove comments",
		offset-bytes.LastIndexByte(text[:offset], '\n'))
}

// jsonParser builds nodes from text that checkJSON accepted. encoding/json's tokens would take
// several seconds for a large file.
type jsonParser struct {
	text  []byte
	line  int
	nodes int
}

func parseJSON(text []byte) iter.Seq2[*yaml.Node, error] {
	return func(yield func(*yaml.Node, error) bool) {
		p := jsonParser{text: text, line: 1}
		for p.skipSeparators(); len(p.text) > 0; p.skipSeparators() {
			if root, err := p.value(); !yield(root, err) || err != nil {
				return
			}
		}
	}
}

func (p *jsonParser) skipSeparators() {
	rest := bytes.TrimLeft(p.text, " \t\r\n,:")
	p.line += lineAfter(p.text[:len(p.text)-len(rest)]) - 1
	p.text = rest
}

func (p *jsonParser) value() (*yaml.Node, error) {
	p.nodes++
	if p.nodes > maxJSONNodes {
		return nil, tooManyValues(p.line)
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Line: p.line}
	switch p.text[0] {
	case '{':
		n.Kind = yaml.MappingNode
		n.Tag = tagMap
		return n, p.content(n)
	case '[':
		n.Kind = yaml.SequenceNode
		n.Tag = tagSeq
		return n, p.content(n)
	case '"':
		n.Tag = tagStr
		n.Style = yaml.DoubleQuotedStyle
		return n, p.quoted(n)
	default:
		end := bytes.IndexAny(p.text, " \t\r\n,]}[{\"")
		if end < 0 {
			end = len(p.text)
		}
		n.Value, p.text = string(p.text[:end]), p.text[end:]
		return n, nil
	}
}

func (p *jsonParser) content(parent *yaml.Node) error {
	p.text = p.text[1:]
	for p.skipSeparators(); p.text[0] != '}' && p.text[0] != ']'; p.skipSeparators() {
		child, err := p.value()
		if err != nil {
			return err
		}
		parent.Content = append(parent.Content, child)
	}
	p.text = p.text[1:]
	return nil
}

func (p *jsonParser) quoted(n *yaml.Node) error {
	end, escaped := 1, false
	for ; p.text[end] != '"'; end++ {
		if p.text[end] == '\\' {
			end, escaped = end+1, true
		}
	}
	literal := p.text[:end+1]
	p.text = p.text[end+1:]
	if escaped {
		return json.Unmarshal(literal, &n.Value)
	}
	n.Value = string(literal[1:end])
	return nil
}
