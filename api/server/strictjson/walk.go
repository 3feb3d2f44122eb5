package strictjson

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// maxDepth bounds recursion. The API's types nest far less deeply.
const maxDepth = 32

// Placeholders for Error.Value.
const (
	objectPlaceholder = "{…}"
	arrayPlaceholder  = "[…]"
	// Hidden replaces a value that may be secret.
	Hidden = "(hidden)"
)

var unmarshaler = reflect.TypeFor[json.Unmarshaler]()

// walker checks valid JSON against a Go type. A nil type accepts any value.
type walker struct {
	dec   *json.Decoder
	rules Rules
	depth int
}

// value reads one value and returns it without its ignored members.
func (w *walker) value(path string, t reflect.Type) (any, error) {
	token, err := w.dec.Token()
	if err != nil {
		return nil, &Error{Malformed, Root, "", "cannot be read"} // unreachable: already parsed
	}
	for t != nil && t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	w.depth++
	defer func() { w.depth-- }()
	if w.depth > maxDepth {
		return nil, &Error{Malformed, Root, "", fmt.Sprintf("is nested more than %d deep", maxDepth)}
	}
	switch {
	case token == json.Delim('{') && hasKind(t, reflect.Struct, reflect.Map):
		return w.object(path, t)
	case token == json.Delim('[') && hasKind(t, reflect.Slice):
		return w.array(path, t)
	case t == nil:
		return token, nil
	default:
		return token, w.leaf(path, t, token)
	}
}

func (w *walker) object(path string, t reflect.Type) (any, error) {
	out := map[string]any{}
	seen := map[string]bool{}
	members := membersOf(t)
	for w.dec.More() {
		token, _ := w.dec.Token() // More guarantees a token
		key, _ := token.(string)
		memberPath := join(path, key)
		member, known := members(key)
		switch {
		case seen[key]:
			value := w.displayNext(memberPath, known && member != nil)
			return nil, &Error{Duplicate, memberPath, value, "appears more than once"}
		case !known:
			return nil, &Error{
				Unknown, w.unknownPath(path, key), w.displayNext(memberPath, false),
				"is not a known field; use one of " + strings.Join(memberNames(t), ", "),
			}
		}

		seen[key] = true
		ignored := w.rules.ignored(memberPath)
		if ignored {
			member = nil
		}
		value, err := w.value(memberPath, member)
		if err != nil {
			return nil, err
		}
		if !ignored {
			out[key] = value
		}
	}

	_, _ = w.dec.Token() // closing brace
	return out, nil
}

func (w *walker) array(path string, t reflect.Type) (any, error) {
	out := []any{}
	for i := 0; w.dec.More(); i++ {
		value, err := w.value(fmt.Sprintf("%s[%d]", path, i), element(t))
		if err != nil {
			return nil, err
		}
		out = append(out, value)
	}
	_, _ = w.dec.Token() // closing bracket
	return out, nil
}

// leaf checks that token decodes into t. It always rejects null.
func (w *walker) leaf(path string, t reflect.Type, token json.Token) error {
	if _, isDelim := token.(json.Delim); !isDelim && token != nil {
		text, err := json.Marshal(token)
		if err == nil && json.Unmarshal(text, reflect.New(t).Interface()) == nil {
			return nil
		}
	}
	number, numeric := token.(json.Number)
	if numeric && hasKind(t, reflect.Int, reflect.Int64) && !strings.ContainsAny(number.String(), ".eE") {
		return &Error{OutOfRange, fieldName(path), w.display(path, true, token), "is out of range"}
	}
	// A string in place of an object may be a misplaced secret document.
	misplaced := hasKind(t, reflect.Struct, reflect.Map, reflect.Slice)
	return &Error{WrongType, fieldName(path), w.display(path, !misplaced, token), "is not " + describeType(t)}
}

// unknownPath returns the path of an unknown member, masking a name that may be secret.
func (w *walker) unknownPath(path, key string) string {
	if !looksLikeName(key) && w.rules.hidden(join(path, key), false) {
		key = Hidden
	}
	return join(path, key)
}

// displayNext consumes and formats the value of the current member.
func (w *walker) displayNext(path string, known bool) string {
	token, _ := w.dec.Token()
	return w.display(path, known, token)
}

// display formats a value for an Error. known is true if path is a declared scalar field.
func (w *walker) display(path string, known bool, token json.Token) string {
	switch value := token.(type) {
	case json.Delim:
		if value == '{' {
			return objectPlaceholder
		}
		return arrayPlaceholder
	case nil:
		return "null"
	case string:
		mayBeSecret := !known && !looksLikeName(value)
		if mayBeSecret || w.rules.hidden(path, known) {
			return Hidden
		}
		return value
	default: // a number or a boolean
		if w.rules.hidden(path, true) {
			return Hidden
		}
		return fmt.Sprint(value)
	}
}
