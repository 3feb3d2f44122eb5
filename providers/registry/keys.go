package registry

import (
	"encoding"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// checkKeys reports the first key in raw that t lacks. Unlike encoding/json, it is
// case-sensitive and names the key's path. Types with a custom unmarshaler are skipped.
func checkKeys(t reflect.Type, raw json.RawMessage, path string) error {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if hasUnmarshaler(t) {
		return nil
	}
	switch t.Kind() {
	case reflect.Struct:
		return checkStruct(t, raw, path)
	case reflect.Map:
		return checkMembers(raw, path, func(string) reflect.Type { return t.Elem() })
	case reflect.Slice, reflect.Array:
		return checkItems(t.Elem(), raw, path)
	default:
		return nil
	}
}

func hasUnmarshaler(t reflect.Type) bool {
	pointer := reflect.PointerTo(t)
	return pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) ||
		pointer.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func checkStruct(t reflect.Type, raw json.RawMessage, path string) error {
	fields, known := map[string]reflect.Type{}, []string(nil)
	for _, field := range reflect.VisibleFields(t) {
		if name := keyOf(field); name != "" {
			fields[name] = field.Type
			known = append(known, name)
		}
	}
	members := map[string]json.RawMessage{}
	if json.Unmarshal(raw, &members) != nil {
		return nil // the decoder reports type mismatches
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		if _, ok := fields[key]; !ok {
			return fmt.Errorf("unknown key %q%s, want %s", key, pathSuffix(path), strings.Join(known, ", "))
		}
	}
	return checkMembers(raw, path, func(key string) reflect.Type { return fields[key] })
}

func checkMembers(raw json.RawMessage, path string, typeOf func(key string) reflect.Type) error {
	members := map[string]json.RawMessage{}
	if json.Unmarshal(raw, &members) != nil {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(members)) {
		if err := checkKeys(typeOf(key), members[key], strings.TrimPrefix(path+"."+key, ".")); err != nil {
			return err
		}
	}
	return nil
}

func checkItems(elem reflect.Type, raw json.RawMessage, path string) error {
	var items []json.RawMessage
	if json.Unmarshal(raw, &items) != nil {
		return nil
	}
	for i, item := range items {
		if err := checkKeys(elem, item, path+"["+strconv.Itoa(i)+"]"); err != nil {
			return err
		}
	}
	return nil
}

// keyOf returns a field's JSON name, or "" if it has none.
func keyOf(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	switch {
	case name == "-" || !field.IsExported() || field.Anonymous && name == "":
		return ""
	case name == "":
		return field.Name
	default:
		return name
	}
}

func pathSuffix(path string) string {
	if path == "" {
		return ""
	}
	return " in " + path
}
