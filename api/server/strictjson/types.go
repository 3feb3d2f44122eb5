package strictjson

import (
	"cmp"
	"reflect"
	"regexp"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// namePattern matches short identifiers, which are safe to quote in errors.
var namePattern = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,63}$`)

func looksLikeName(s string) bool { return namePattern.MatchString(s) }

// hasKind reports whether t has one of the kinds and no custom unmarshaler. A nil type matches
// every kind.
func hasKind(t reflect.Type, kinds ...reflect.Kind) bool {
	if t == nil {
		return true
	}
	return slices.Contains(kinds, t.Kind()) && !reflect.PointerTo(t).Implements(unmarshaler)
}

// membersOf returns a case-sensitive lookup of t's member types.
func membersOf(t reflect.Type) func(name string) (reflect.Type, bool) {
	if t == nil || t.Kind() == reflect.Map {
		return func(string) (reflect.Type, bool) { return element(t), true }
	}
	members := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		if name := memberName(field); name != "" {
			members[name] = field.Type
		}
	}
	return func(name string) (reflect.Type, bool) {
		member, known := members[name]
		return member, known
	}
}

// memberNames returns a struct's JSON names in declaration order.
func memberNames(t reflect.Type) (names []string) {
	for _, field := range reflect.VisibleFields(t) {
		if name := memberName(field); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// memberName returns a field's JSON name, or "" if it has none.
func memberName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	if name == "-" {
		return ""
	}
	return name
}

// element returns the element type of a map or slice, or nil for nil.
func element(t reflect.Type) reflect.Type {
	if t == nil {
		return nil
	}
	return t.Elem()
}

var kindNames = map[reflect.Kind]string{
	reflect.String: "a string",
	reflect.Bool:   "true or false",
	reflect.Int:    "a whole number",
	reflect.Int64:  "a whole number",
	reflect.Slice:  "an array",
	reflect.Struct: "an object",
	reflect.Map:    "an object",
}

func describeType(t reflect.Type) string {
	if t == reflect.TypeFor[v1.IntOrPercent]() {
		return `a whole number, or a percentage such as "25%"`
	}
	if reflect.PointerTo(t).Implements(unmarshaler) {
		return "in the expected format"
	}
	return cmp.Or(kindNames[t.Kind()], "of the expected type")
}

func join(path, name string) string {
	if path == "" {
		return name
	}
	return path + "." + name
}

func fieldName(path string) string { return cmp.Or(path, Root) }
