// Package strictjson decodes JSON and rejects input that encoding/json tolerates: invalid UTF-8,
// trailing data, null, and unknown, duplicate or wrongly cased names. Errors include the field's
// full path.
package strictjson

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// Kind classifies an Error.
type Kind int

// Error kinds.
const (
	Malformed  Kind = iota + 1 // invalid JSON or UTF-8, or trailing data
	Duplicate                  // a repeated name in one object
	Unknown                    // a name that the type does not have
	WrongType                  // including null
	OutOfRange                 // an integer that overflows its type
)

// Root is the Field of an Error about the whole document.
const Root = "body"

// Error describes the first problem in a document. It never contains a hidden value.
type Error struct {
	Kind    Kind
	Field   string // spec.placement.zon, or Root
	Value   string // untruncated, or one of the placeholders "{…}", "[…]" and "(hidden)"
	Problem string
}

// Error names the field, the value and the problem.
func (e *Error) Error() string { return fmt.Sprintf("%s: %q %s", e.Field, e.Value, e.Problem) }

// Rules customises decoding by field path.
type Rules struct {
	// Ignored paths are neither type-checked nor decoded. Duplicate names in them are still
	// rejected.
	Ignored []string
	// Hidden, if set, reports whether errors must mask the value at a path.
	Hidden func(path string, known bool) bool
}

// Decode decodes text into the pointer into. On failure it returns an *Error and leaves into
// unchanged.
func Decode(text []byte, into any, rules Rules) error {
	value, err := parse(text)
	if err != nil {
		return err
	}
	w := walker{dec: newDecoder(value), rules: rules}
	checked, err := w.value("", reflect.TypeOf(into).Elem())
	if err != nil {
		return err
	}
	clean, err := json.Marshal(checked)
	if err != nil {
		return &Error{Malformed, Root, "", "cannot be read"}
	}
	if json.Unmarshal(clean, into) != nil { // unreachable: the walker checked every value
		return &Error{Malformed, Root, "", "cannot be read"}
	}
	return nil
}

func (r Rules) ignored(path string) bool { return slices.Contains(r.Ignored, path) }

func (r Rules) hidden(path string, known bool) bool { return r.Hidden != nil && r.Hidden(path, known) }
