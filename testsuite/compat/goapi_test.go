package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/packages"

	"github.com/egressfleet/egressfleet/testsuite/harness/testcache"
)

const (
	module = "github.com/egressfleet/egressfleet/"
	// goBaseline has a line for each public package, and for each of its features.
	goBaseline = "testdata/go-api.txt"
)

// loadPublic loads the packages whose exported names a release promises to keep.
var loadPublic = sync.OnceValues(func() ([]*packages.Package, error) {
	testcache.Depend("../..") // the go command reads the sources
	pkgs, err := packages.Load(&packages.Config{Mode: packages.NeedName | packages.NeedTypes, Dir: "../.."},
		"./activities/...", "./api/...", "./docs/...", "./providers/...", "./starter/...", "./worker/...", "./workflows/...",
		"./testsuite/providertest", "./testsuite/fake", "./testsuite/gcefake", "./testsuite/toy")
	return slices.DeleteFunc(pkgs, func(p *packages.Package) bool {
		return p.Name == "main" || strings.Contains(p.PkgPath+"/", "/internal/")
	}), err
})

func publicPackages(t *testing.T) []*packages.Package {
	t.Helper()
	pkgs, err := loadPublic()
	require.NoError(t, err)
	for _, p := range pkgs {
		require.Empty(t, p.Errors)
	}
	return pkgs
}

func TestCompat_GoAPI(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: loads every public package")
	}
	t.Parallel()
	var current []*types.Package
	for _, p := range publicPackages(t) {
		current = append(current, p.Types)
	}
	if recording() {
		writeLines(t, goBaseline, allFeatures(current))
	}
	reportLost(t, breakingChanges(readLines(t, goBaseline), current))
}

// sourceImporter type-checks packages from source text, by import path.
type sourceImporter map[string]string

func (s sourceImporter) Import(path string) (*types.Package, error) {
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", s[path], 0)
	if err != nil {
		return nil, err
	}
	return (&types.Config{Importer: s}).Check(module+path, fset, []*ast.File{file}, nil)
}

// typeCheck returns package p with the given declarations, which may import package q.
func typeCheck(t *testing.T, source string) *types.Package {
	t.Helper()
	p, err := sourceImporter{"p": "package p;" + source, "q": "package q; type B struct{ X int }; type N int"}.Import("p")
	require.NoError(t, err)
	return p
}
