package resource

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/document"
)

// DecodeInput decodes a workflow's input. An unknown field is an error in a caller's input, where it
// is probably a typo. It is ignored in the input of continue-as-new, which a newer worker may have
// written. continued tells the two apart, and is called once in has been filled.
//
// An UnmarshalJSON method must keep the error for the workflow to report, rather than return it:
// the SDK treats a failure to decode as retryable.
func DecodeInput[Input any](raw []byte, in *Input, continued func() bool) error {
	if err := json.Unmarshal(raw, in); err != nil || continued() {
		return err
	}
	return checkFields[Input](raw)
}

// message is the input of an update or a signal. It decodes exactly as a T does, because histories hold messages with
// unknown fields that have taken effect. It only notes what was wrong.
type message[T any] struct {
	value        T
	unreadable   error
	unknownField error
}

// UnmarshalJSON implements json.Unmarshaler.
func (m *message[T]) UnmarshalJSON(raw []byte) error {
	if err := json.Unmarshal(raw, &m.value); err != nil {
		m.unreadable = err
		return err
	}
	m.unknownField = checkFields[T](raw)
	return nil
}

// request is the input of an update. It leaves every error to the validator, which words it better than the SDK.
type request[T any] struct{ message[T] }

// UnmarshalJSON implements json.Unmarshaler.
func (r *request[T]) UnmarshalJSON(raw []byte) error {
	_ = r.message.UnmarshalJSON(raw)
	return nil
}

func (r *request[T]) check() error {
	if r.unreadable != nil {
		return describeUnreadable(r.unreadable)
	}
	return r.unknownField
}

// describeUnreadable quotes no value of the input. err is nil if the input was no JSON at all.
func describeUnreadable(err error) error {
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
		problem := "has the wrong type; write " + typeName(wrong.Type)
		return &v1.FieldError{Field: "input", Value: wrong.Field, Problem: problem}
	}
	return &v1.FieldError{Field: "input", Value: "…", Problem: "cannot be read; send a JSON object, or no input"}
}

func typeName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.Int, reflect.Int64:
		return "a whole number"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Slice:
		return "a list"
	default:
		return "a string"
	}
}

// checkFields returns an error if encoding/json would ignore a field of raw.
func checkFields[T any](raw []byte) error {
	strict := json.NewDecoder(bytes.NewReader(raw))
	strict.DisallowUnknownFields()
	err := strict.Decode(new(T))
	if err == nil {
		return nil
	}
	// That error has neither the field's path nor the names that it could have.
	if described := describeUnknown(raw, reflect.TypeFor[T](), "input"); described != nil {
		return described
	}
	return err
}

// describeUnknown returns a *v1.FieldError for the first unknown field in raw, which is a t at path. It leaves out the
// field's value, which may be a cloud-init with secrets.
func describeUnknown(raw []byte, t reflect.Type, path string) error {
	switch t.Kind() {
	case reflect.Pointer:
		return describeUnknown(raw, t.Elem(), path)
	case reflect.Slice:
		var items []json.RawMessage
		_ = json.Unmarshal(raw, &items) // bytes are a string, and have no items
		for i, item := range items {
			if err := describeUnknown(item, t.Elem(), fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return err
			}
		}
		return nil
	case reflect.Struct:
		return describeUnknownMember(raw, t, path)
	default:
		return nil
	}
}

func describeUnknownMember(raw []byte, t reflect.Type, path string) error {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(raw, &members) // a time is a string, and has no members
	names, types := fieldsOf(t)
	for _, key := range slices.Sorted(maps.Keys(members)) {
		i := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, key) })
		if i < 0 {
			return unknownField(path, key, names)
		}
		inner := strings.TrimPrefix(path+"."+names[i], "input.")
		if err := describeUnknown(members[key], types[i], inner); err != nil {
			return err
		}
	}
	return nil
}

// fieldsOf returns the tagged fields of a struct, including those that it embeds.
func fieldsOf(t reflect.Type) (names []string, types []reflect.Type) {
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name != "" && name != "-" {
			names = append(names, name)
			types = append(types, field.Type)
		}
	}
	return names, types
}

func unknownField(path, key string, known []string) error {
	fix := "use one of " + strings.Join(known, ", ")
	if nearest := document.Suggest(key, known); nearest != "" {
		fix = fmt.Sprintf("did you mean %q?", nearest)
	}
	return &v1.FieldError{Field: path, Value: fmt.Sprintf("%.40s", key), Problem: "is an unknown field; " + fix}
}
