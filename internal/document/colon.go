package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"
)

// colonMarker stands between a colon and that colon's offset. Unicode reserves it for such internal use.
const colonMarker = "\ufdd0"

// maxFinalColons bounds the size of the copy, in which a marker is about ten times as long as its colon.
const maxFinalColons = 10_000

// finalColon matches a colon that may end an unquoted value in brackets or braces.
var finalColon = regexp.MustCompile(`:[,\]}]`)

// quoteFinalColons rewrites [fd00::] as ['fd00::'], because the parser would take "fd00:" for a key. The same
// characters can stand in a comment or inside another value, so it parses a copy with a marker after each such colon,
// and quotes only the values that end with one. The copy keeps the colon, which {"a":} needs to be valid.
func quoteFinalColons(text []byte) []byte {
	marked := markFinalColons(text)
	if marked == nil {
		return text
	}

	var values []string
	for root, err := range parseYAML(standardize(marked, true), nil) {
		if err != nil {
			break // see faultBelowFinalColons
		}
		values = appendFlowValues(values, root)
	}

	var quoted []byte
	copied := 0
	for _, value := range values {
		head, digits, _ := strings.Cut(value, ":"+colonMarker)
		colon, err := strconv.Atoi(digits)
		if err != nil || colon < copied || colon >= len(text) {
			continue
		}
		if head == "" { // a lone colon is no value
			continue
		}
		before, found := bytes.CutSuffix(text[copied:colon+1], []byte(head+":"))
		if !found { // the value has several lines
			continue
		}
		quoted = fmt.Appendf(quoted, "%s'%s:'", before, strings.ReplaceAll(head, "'", "''"))
		copied = colon + 1
	}
	return append(quoted, text[copied:]...)
}

// faultBelowFinalColons returns the error to report for a text that the parser refused with err. A syntax error keeps
// quoteFinalColons from quoting anything in its document, so the parser may have stopped at a valid {a: fd00::} above
// that error. The marked copy gets past such a value.
func faultBelowFinalColons(text []byte, err error) error {
	marked := markFinalColons(text)
	first, ok := errors.AsType[*Error](err)
	if marked == nil || !ok {
		return err
	}
	for _, markedErr := range parse(standardize(marked, true)) {
		if fault, ok := errors.AsType[*Error](markedErr); ok && fault.Line > first.Line {
			return fault
		}
	}
	return err
}

// markFinalColons returns nil if there is nothing to mark, or the text is too large to parse once more.
func markFinalColons(text []byte) []byte {
	if len(text) > maxStandardizedBytes || json.Valid(text) {
		return nil
	}

	var marked []byte
	copied := 0
	for _, match := range finalColon.FindAllIndex(text, maxFinalColons) {
		colon := match[0]
		marked = fmt.Appendf(marked, "%s%s%d", text[copied:colon+1], colonMarker, colon)
		copied = colon + 1
	}
	if marked == nil {
		return nil
	}
	return append(marked, text[copied:]...)
}

// appendFlowValues appends the unquoted values that stand in brackets or braces below n, in the order of the text.
func appendFlowValues(values []string, n *yaml.Node) []string {
	inFlow := n.Style&yaml.FlowStyle != 0
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		isPlain := child.Kind == yaml.ScalarNode && child.Style&^yaml.TaggedStyle == 0
		if inFlow && isPlain && !isKey {
			values = append(values, child.Value)
		}
		values = appendFlowValues(values, child)
	}
	return values
}
