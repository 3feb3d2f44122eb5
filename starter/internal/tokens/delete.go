package tokens

import (
	"errors"
	"fmt"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/document"
)

// Delete removes the named entries from the tokens file at path, and returns how many are left.
// After an error the file is unchanged.
//
// Without its last entry the file says "tokens: []", which refuses every client at the next reload.
// The file itself must stay: a running worker keeps its tokens while the file is missing.
func Delete(path string, names ...string) (left int, err error) {
	if path, err = followLinks(path); err != nil {
		return 0, err
	}
	unlock, err := lock(path)
	if err != nil {
		return 0, err
	}
	defer unlock()

	text, kept, err := load(path)
	if err != nil {
		return 0, err
	}
	if err := checkKnown(kept, names); err != nil {
		return 0, fmt.Errorf("%s %w", path, err)
	}
	for i, s := range slices.Backward(slices.Clone(kept)) {
		if !slices.Contains(names, s.Name) {
			continue
		}
		if text, err = parse(text).remove(i, len(kept)); err != nil {
			return 0, fmt.Errorf("%s: %w", path, err)
		}
		kept = slices.Delete(kept, i, i+1)
	}
	if err := replace(path, text, func(draft string) error { return checkKept(draft, kept) }); err != nil {
		return 0, fmt.Errorf("%s: nothing was deleted: %w", path, err)
	}
	_ = atomicfile.SyncDir(filepath.Dir(path)) // not every file system can sync a directory
	return len(kept), nil
}

// checkKnown does not quote an unknown name, because it may be the token itself.
func checkKnown(all []stored, names []string) error {
	var known []string
	for _, s := range all {
		known = append(known, s.Name)
	}
	for i, name := range names {
		if slices.Contains(known, name) {
			continue
		}
		which, advice := "that name", `"egressfleet token list" shows the names`
		if len(names) > 1 {
			which = fmt.Sprintf("the name in position %d", i+1)
		}
		if near := document.Suggest(name, known); near != "" {
			advice = fmt.Sprintf("did you mean %q?", near)
		}
		return fmt.Errorf("has no token with %s, so nothing was deleted; %s", which, advice)
	}
	return nil
}

// checkKept makes sure that the edit has changed no other entry. Removing a YAML anchor could
// otherwise give another token the restrictions of an earlier anchor with the same name.
func checkKept(draft string, want []stored) error {
	_, got, err := load(draft)
	if err != nil || !slices.EqualFunc(got, want, func(a, b stored) bool { return reflect.DeepEqual(a, b) }) {
		return errors.New("other entries would change, probably through a YAML anchor; remove the entry in an editor")
	}
	return nil
}

// remove returns the text without entry i of count.
func (f *file) remove(i, count int) ([]byte, error) {
	switch {
	case f.unknown, f.doc == nil, count > 1 && len(f.list.Content) != count:
		return nil, errUnknownLayout
	case count == 1:
		key := f.doc.Content[0].Content[0]
		*f.list = yaml.Node{Kind: yaml.SequenceNode, Style: yaml.FlowStyle, LineComment: key.LineComment}
		key.LineComment = ""
		return f.encodeAgain()
	}
	if text, ok := f.cutLines(i); ok {
		return text, nil
	}
	f.list.Content = slices.Delete(f.list.Content, i, i+1)
	return f.encodeAgain()
}

// cutLines removes the lines of entry i from a block sequence, which keeps the rest of the text as
// it is. Comments between entries stay, because they may be about either.
func (f *file) cutLines(i int) ([]byte, bool) {
	indent, ok := f.blockIndent()
	lines := strings.SplitAfter(string(f.text), "\n")
	var starts []int
	for n := f.list.Line - 1; n < len(lines); n++ {
		if strings.HasPrefix(lines[n], indent+"-") {
			starts = append(starts, n)
		}
	}
	if !ok || len(starts) != len(f.list.Content) {
		return nil, false
	}
	end := append(starts, len(lines))[i+1]
	for isBlankOrComment(lines[end-1]) {
		end--
	}
	return []byte(strings.Join(slices.Delete(lines, starts[i], end), "")), true
}

func isBlankOrComment(line string) bool {
	line = strings.TrimSpace(line)
	return line == "" || line[0] == '#'
}
