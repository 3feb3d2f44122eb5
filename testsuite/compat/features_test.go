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

	"github.com/stretchr/testify/assert"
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

// breakingChanges returns the released features that the current packages lack.
//
// Like Go's own API check, it compares one line per feature. apidiff is unsuitable because
// it rejects a type that moved to another package and left an alias.
func breakingChanges(released []string, current []*types.Package) (broken []string) {
	byPath := map[string]*types.Package{}
	for _, p := range current {
		byPath[shortPath(p)] = p
	}
	present := allFeatures(current)

	for _, feature := range released {
		_, found := slices.BinarySearch(present, withPresentNames(feature, byPath))
		if !found {
			broken = append(broken, feature)
		}
	}
	return broken
}

// stringOrTypeName matches a quoted string, or a type with its package, such as api/v1.Proxy.
// It matches each string as a whole, so that no part of a constant's value is taken for a type.
var stringOrTypeName = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\b[a-z][\w./-]*\.[A-Z]\w*`)

// withPresentNames rewrites a released feature with the names that its types have in the current tree.
// The keys of current are short paths.
func withPresentNames(feature string, current map[string]*types.Package) string {
	return stringOrTypeName.ReplaceAllStringFunc(feature, func(match string) string {
		if strings.HasPrefix(match, `"`) {
			return match
		}
		return presentName(match, current)
	})
}

// presentName returns the type that a released name, such as api/v1.Proxy, denotes in the current tree.
func presentName(released string, current map[string]*types.Package) string {
	dot := strings.LastIndex(released, ".")
	path, name := released[:dot], released[dot+1:]
	if target := aliasTarget(current[path], name); target != nil {
		return qualifiedName(target)
	}
	moved := cmp.Or(movedInternal[path], path) + "." + name
	return cmp.Or(publishedInternal[moved], moved)
}

// aliasTarget returns the named type for which p declares the alias name. It returns nil if there is
// no such alias, or if p is nil.
func aliasTarget(p *types.Package, name string) *types.TypeName {
	if p == nil {
		return nil
	}
	declared, isType := p.Scope().Lookup(name).(*types.TypeName)
	if !isType || !declared.IsAlias() {
		return nil
	}
	target, isNamed := types.Unalias(declared.Type()).(*types.Named)
	if !isNamed {
		return nil
	}
	return target.Obj()
}

// shortPath returns the import path of p, without the prefix of this module.
func shortPath(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) }

func qualifiedName(obj *types.TypeName) string {
	if obj.Pkg() == nil { // predeclared, such as error
		return obj.Name()
	}
	return shortPath(obj.Pkg()) + "." + obj.Name()
}

// allFeatures returns the sorted lines of a baseline: the path of each package, and each of its features
// after that path, as in "activities, Hint.Release: bool".
func allFeatures(pkgs []*types.Package) (lines []string) {
	for _, p := range pkgs {
		path := shortPath(p)
		lines = append(lines, path)
		for _, feature := range features(p) {
			lines = append(lines, path+", "+feature)
		}
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// features returns a line for everything in p that a program can depend on. Lines may repeat.
func features(p *types.Package) []string {
	l := new(featureList)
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
	return l.lines
}

type featureList struct {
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

func (l *featureList) formatNamed(name string, t *types.Named) string {
	obj := t.Obj()
	if obj.Pkg() == nil {
		return obj.Name()
	}
	if !obj.Exported() {
		l.addMembers(name, t)
		return "unexported"
	}
	text := qualifiedName(obj)
	for arg := range t.TypeArgs().Types() {
		text += "[" + l.format(name, arg) + "]"
	}
	return text
}

func TestBreakingChanges(t *testing.T) {
	t.Parallel()
	const moved = `import "q"; type A = q.B; func F(A) {}`
	const namesType = `; const C, D = "p.A", "a \"p.A\": p.A"`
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
		{"constant of a moved type", "type A int; const C A = 1", `import "q"; type A = q.N; const C A = 1`, ""},
		{"constant that names a moved type", "type A struct{ X int }" + namesType, moved + namesType, ""},
		{"new route", "type ClientInterface interface{ A() }", "type ClientInterface interface{ A(); B() }", ""},

		{"moved and lost a field", "type A struct{ Z int }", moved, "A.Z: int"},
		{"moved and lost a method", "type A struct{}; func (*A) M() {}", moved, "method *A.M: func() ()"},
		{"removed function", "func A() {}", "", "func A: func() ()"},
		{"no longer variadic", "func A(...int) {}", "func A([]int) {}", "func A: func([]int...) ()"},
		{"changed constant", "const A = 1", "const A = 2", "const A = 1: untyped int"},
		{
			"constant that follows a moved type", `const C = "p.A"`, moved + `; const C = "q.B"`,
			`const C = "p.A": untyped string`,
		},
		{"changed unexported type", "type a struct{ X int }; var V a", "type a struct{}; var V a", "var V.X: int"},
		{"no longer comparable", "type A struct{}", "type A struct{ s []int }", "A is comparable"},
		{"pointer receiver", "type A int; func (A) M() {}", "type A int; func (*A) M() {}", "method A.M: func() ()"},
		{"method to implement", "type P interface{}", "type P interface{ B() }", "P: interface{}"},
	} {
		released := allFeatures([]*types.Package{typeCheck(t, c.released)})
		broken := breakingChanges(released, []*types.Package{typeCheck(t, c.current)})
		if c.want == "" {
			assert.Empty(t, broken, c.name)
		} else {
			assert.Equal(t, []string{"p, " + c.want}, broken, c.name)
		}
	}
}

func TestBreakingChanges_ReportsRemovedPackageWithoutNames(t *testing.T) {
	t.Parallel()
	released := allFeatures([]*types.Package{typeCheck(t, "")})
	assert.Equal(t, []string{"p"}, breakingChanges(released, nil))
}
