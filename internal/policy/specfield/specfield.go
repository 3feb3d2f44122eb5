// Package specfield declares what a change to each field of a v1.ProxySpec does.
//
// To add a field, declare it in this package first. The tests in workflows/proxy/specfields_test.go
// then name each stored format that has to learn of it. Those formats list their fields themselves
// and are not derived from the declaration, because they must not change for the specs that exist:
// a different hash would replace every instance.
package specfield

import (
	"reflect"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Effect is what a change does. A greater Effect is more disruptive.
type Effect int

const (
	// None is the effect of changing nothing.
	None Effect = iota
	// InPlace changes apply to a running instance, in a Pool too.
	InPlace
	// ReplacesMember changes apply in place to a Proxy, but a Pool rolls them out by replacing its
	// members, because a wrong value would otherwise take all of them out of service at once.
	ReplacesMember
	// ReplacesInstance changes need a new instance, and in a Pool new members. The instance's mark
	// stores these fields, so that adoption does not replace it.
	ReplacesInstance
	// ReplacesProxy changes are rejected by a Proxy. A Pool replaces its members.
	ReplacesProxy
)

// Field describes one field of a spec, or all fields of a nested struct.
type Field struct {
	Effect Effect
	// Published fields tell clients how to reach an instance or where it is. They are part of
	// v1.InstanceSpec, which keeps the old values until the instance has been replaced.
	Published bool
}

// fields is keyed by JSON path.
var fields = map[string]Field{
	"provider":                 {Effect: ReplacesProxy},
	"placement":                {Effect: ReplacesInstance, Published: true},
	"port":                     {Effect: ReplacesInstance, Published: true},
	"authRef":                  {Effect: ReplacesInstance, Published: true},
	"tls":                      {Effect: ReplacesInstance, Published: true},
	"cloudInit":                {Effect: ReplacesInstance},
	"healthCheck.disabled":     {Effect: ReplacesMember},
	"healthCheck.target":       {Effect: ReplacesMember},
	"healthCheck.proxyAuthRef": {Effect: ReplacesMember},
	"healthCheck.replaceAfter": {Effect: InPlace},
	"deadlines":                {Effect: InPlace},
	"drainTimeout":             {Effect: InPlace},
}

// Lookup returns the declaration that covers a JSON path, such as "placement.zone".
func Lookup(path string) (Field, bool) {
	for {
		if f, ok := fields[path]; ok {
			return f, true
		}
		dot := strings.LastIndexByte(path, '.')
		if dot < 0 {
			return Field{}, false
		}
		path = path[:dot]
	}
}

// EffectOf returns the greatest effect of the differences between two specs. It compares inline
// user-data by content, and secrets by reference, since it cannot read them.
func EffectOf(from, to v1.ProxySpec) Effect {
	return effectOf("", reflect.ValueOf(from.Redacted()), reflect.ValueOf(to.Redacted()))
}

// effectOf compares two structs. Each of their fields is declared, or is a struct whose fields are.
func effectOf(prefix string, from, to reflect.Value) Effect {
	effect := None
	for i := range from.NumField() {
		name, _, _ := strings.Cut(from.Type().Field(i).Tag.Get("json"), ",")
		f, declared := fields[prefix+name]
		switch {
		case !declared:
			effect = max(effect, effectOf(prefix+name+".", from.Field(i), to.Field(i)))
		case !reflect.DeepEqual(from.Field(i).Interface(), to.Field(i).Interface()):
			effect = max(effect, f.Effect)
		}
	}
	return effect
}
