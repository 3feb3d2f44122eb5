package compat

import (
	"cmp"
	"fmt"
	"go/types"
	"iter"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// movedInternal maps internal packages of the last release to their present paths. A program can
// reach their types only through public aliases and signatures, so it does not notice a move.
var movedInternal = map[string]string{
	"internal/disruption":   "internal/policy/disruption",
	"internal/fleetadapter": "internal/fleet/fleetadapter",
	"internal/fleetview":    "internal/fleet/fleetview",
	"internal/keysem":       "internal/base/keysem",
	"internal/pooluse":      "internal/fleet/pooluse",
	"internal/schedules":    "internal/fleet/schedules",
}

// publishedInternal maps internal types of the last release to the public types that they became.
// A program could not name them, so it does not notice that either.
var publishedInternal = map[string]string{
	"internal/diagnosis.Finding": "providers.Finding",
	"internal/diagnosis.Plan":    "providers.Plan",
	"internal/price.Price":       "providers.Price",
	"internal/sourceranges.Set":  "providers.SourceRanges",
}

// breakingChanges returns the features of a released package that the current one lacks.
// current maps import paths to packages.
//
// Like Go's own API check, it compares one line per feature. apidiff is unsuitable because
// it rejects a type that moved to another package and left an alias.
func breakingChanges(released *types.Package, current map[string]*types.Package) []string {
	p := current[released.Path()]
	if p == nil {
		return []string{"package " + released.Path()}
	}
	have := features(p, current)
	return slices.DeleteFunc(features(released, current), func(line string) bool {
		_, found := slices.BinarySearch(have, line)
		return found
	})
}

// features returns a sorted line for everything in p that a program can depend on.
func features(p *types.Package, current map[string]*types.Package) []string {
	l := &featureList{current: current}
	for _, name := range p.Scope().Names() {
		obj := p.Scope().Lookup(name)
		if !obj.Exported() {
			continue
		}
		switch obj := obj.(type) {
		case *types.Const:
			l.add("const "+name+" = "+obj.Val().ExactString(), obj.Type())
		case *types.Var:
			l.add("var "+name, obj.Type())
		case *types.Func:
			l.add("func "+name, obj.Type())
		case *types.TypeName:
			l.add("type "+name, obj.Type())
			l.addMembers(name, obj.Type())
		}
	}
	slices.Sort(l.lines)
	return slices.Compact(l.lines)
}

type featureList struct {
	current  map[string]*types.Package
	lines    []string
	visiting []types.Type // guards against recursive types
}

func (l *featureList) add(name string, t types.Type) {
	line := name + ": " + l.format(name, t)
	l.lines = append(l.lines, line)
}

// routeInterface matches the interfaces that oapi-codegen generates. They gain a method
// with every new route.
var routeInterface = regexp.MustCompile(`^(Client|ClientWithResponses|Server|StrictServer)Interface$`)

func (l *featureList) addMembers(name string, t types.Type) {
	if slices.Contains(l.visiting, t) {
		return
	}
	l.visiting = append(l.visiting, t)
	defer func() { l.visiting = l.visiting[:len(l.visiting)-1] }()

	if types.Comparable(t) {
		l.lines = append(l.lines, name+" is comparable")
	}
	for receiver, typ := range map[string]types.Type{name: t, "*" + name: types.NewPointer(t)} {
		for m := range types.NewMethodSet(typ).Methods() {
			if m.Obj().Exported() {
				l.add("method "+receiver+"."+m.Obj().Name(), m.Type())
			}
		}
	}
	if !routeInterface.MatchString(name) {
		l.add(name, t.Underlying())
	}
}

// format prints t without aliases or parameter names. The members of structs and unexported
// types become features of their own, prefixed with name, so that they can grow.
func (l *featureList) format(name string, t types.Type) string {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		return l.formatNamed(name, t)
	case *types.Pointer:
		return "*" + l.format(name, t.Elem())
	case *types.Slice:
		return "[]" + l.format(name, t.Elem())
	case *types.Map:
		return "map[" + l.format(name, t.Key()) + "]" + l.format(name, t.Elem())
	case *types.TypeParam:
		return fmt.Sprintf("T%d %s", t.Index(), t.Constraint())
	case *types.Signature:
		params := l.formatVars(name, t.Params().Variables())
		if t.Variadic() {
			params += "..."
		}
		return "func(" + params + ") (" + l.formatVars(name, t.Results().Variables()) + ")"
	case *types.Interface:
		var methods []string
		for m := range t.Methods() {
			methods = append(methods, m.Name()+" "+l.format(name, m.Type()))
		}
		return "interface{" + strings.Join(methods, "; ") + "}"
	case *types.Struct:
		l.addFields(name, t)
		return "struct"
	default:
		return t.String()
	}
}

func (l *featureList) addFields(name string, s *types.Struct) {
	for f := range s.Fields() {
		if f.Exported() {
			l.add(name+"."+f.Name(), f.Type())
		}
		if inner, ok := f.Type().Underlying().(*types.Struct); ok && f.Embedded() {
			l.addFields(name+" promotes ", inner)
		}
	}
}

func (l *featureList) formatVars(name string, vars iter.Seq[*types.Var]) string {
	var parts []string
	for v := range vars {
		parts = append(parts, l.format(name, v.Type()))
	}
	return strings.Join(parts, ", ")
}

// formatNamed prints the type that t's name denotes in the current tree.
func (l *featureList) formatNamed(name string, t *types.Named) string {
	obj := t.Obj()
	if obj.Pkg() == nil {
		return obj.Name()
	}
	if !obj.Exported() {
		l.addMembers(name, t)
		return "unexported"
	}
	if p := l.current[obj.Pkg().Path()]; p != nil && p.Scope().Lookup(obj.Name()) != nil {
		if target, ok := types.Unalias(p.Scope().Lookup(obj.Name()).Type()).(*types.Named); ok {
			obj = target.Obj()
		}
	}
	path := strings.TrimPrefix(obj.Pkg().Path(), module)
	text := cmp.Or(movedInternal[path], path) + "." + obj.Name()
	text = cmp.Or(publishedInternal[text], text)
	for arg := range t.TypeArgs().Types() {
		text += "[" + l.format(name, arg) + "]"
	}
	return text
}

func TestBreakingChanges(t *testing.T) {
	t.Parallel()
	const moved = `import "q"; type A = q.B; func F(A) {}`
	for _, c := range []struct {
		name, released, current string
		want                    string // a missing feature, if any
	}{
		{"new function", "func A() {}", "func A() {}; func B() {}", ""},
		{"new field", "type A struct{ X int }", "type A struct{ X, Y int }", ""},
		{"renamed parameter", "func A(a int) {}", "func A(b int) {}", ""},
		{"renamed with an alias", "type A int", "type B int; type A = B", ""},
		{"renamed unexported type", "type a struct{ N *a }; var V a", "type b struct{ N *b }; var V b", ""},
		{"moved with an alias", "type A struct{ X int }; func F(A) {}", moved, ""},
		{"new route", "type ClientInterface interface{ A() }", "type ClientInterface interface{ A(); B() }", ""},

		{"moved and lost a field", "type A struct{ Z int }", moved, "A.Z: int"},
		{"moved and lost a method", "type A struct{}; func (*A) M() {}", moved, "method *A.M: func() ()"},
		{"removed function", "func A() {}", "", "func A: func() ()"},
		{"no longer variadic", "func A(...int) {}", "func A([]int) {}", "func A: func([]int...) ()"},
		{"changed constant", "const A = 1", "const A = 2", "const A = 1: untyped int"},
		{"changed unexported type", "type a struct{ X int }; var V a", "type a struct{}; var V a", "var V.X: int"},
		{"no longer comparable", "type A struct{}", "type A struct{ s []int }", "A is comparable"},
		{"pointer receiver", "type A int; func (A) M() {}", "type A int; func (*A) M() {}", "method A.M: func() ()"},
		{"method to implement", "type P interface{}", "type P interface{ B() }", "P: interface{}"},
	} {
		current := typeCheck(t, c.current)
		got := breakingChanges(typeCheck(t, c.released), map[string]*types.Package{current.Path(): current})
		require.Equal(t, c.want, strings.Join(got, "\n"), c.name)
	}
}
