package compat

import (
	"go/types"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The Go API check ignores struct tags, but they name the keys of provider settings, workflow
// state, memos and `-o json` output.
func TestCompat_JSONFields(t *testing.T) {
	t.Parallel()
	var names []string
	for _, p := range publicPackages(t) {
		// The OpenAPI check covers the generated packages.
		if p.PkgPath != module+"api/client" && p.PkgPath != module+"api/server/openapi" {
			names = append(names, packageJSONFields(p.Types)...)
		}
	}
	CheckNames(t, "json-fields", names)
}

func packageJSONFields(p *types.Package) (names []string) {
	for _, name := range p.Scope().Names() {
		if obj, ok := p.Scope().Lookup(name).(*types.TypeName); ok && obj.Exported() {
			prefix := strings.TrimPrefix(p.Path(), module) + "." + name + " "
			names = append(names, jsonFields(prefix, obj.Type().Underlying(), nil)...)
		}
	}
	return names
}

// jsonFields lists the tagged fields of typ. It descends into embedded and unexported
// types only, because exported types are listed under their own names.
func jsonFields(prefix string, typ types.Type, parents []types.Type) (names []string) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if !typ.Obj().Exported() && !slices.Contains(parents, types.Type(typ)) {
			return jsonFields(prefix, typ.Underlying(), append(parents, typ))
		}
	case interface{ Elem() types.Type }:
		return jsonFields(prefix, typ.Elem(), parents)
	case *types.Struct:
		for i := range typ.NumFields() {
			field := typ.Field(i)
			key, _, _ := strings.Cut(reflect.StructTag(typ.Tag(i)).Get("json"), ",")
			if key == "" && field.Embedded() {
				names = append(names, jsonFields(prefix, field.Type().Underlying(), parents)...)
			} else if key != "" && key != "-" {
				names = append(append(names, prefix+key), jsonFields(prefix+key+".", field.Type(), parents)...)
			}
		}
	}
	return names
}

func TestPackageJSONFields(t *testing.T) {
	t.Parallel()
	p := typeCheck(t, "type base struct{ ID int `json:\"id\"` };"+
		"type node struct{ Next *node `json:\"next\"` };"+
		"type T struct{ base; Nodes []node `json:\"nodes,omitempty\"`; Skip int `json:\"-\"` }")
	require.Equal(t, []string{"p.T id", "p.T nodes", "p.T nodes.next"}, packageJSONFields(p))
}
