package compat

import (
	"archive/zip"
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"

	"github.com/egressfleet/egressfleet/testsuite/harness/testcache"
)

const (
	module = "github.com/egressfleet/egressfleet/"
	// goBaseline holds the export data of each public package, named by its import path.
	goBaseline = "testdata/go-api.zip"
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
	current := publicPackages(t)
	if recording() {
		writeGoBaseline(t, current)
	}
	byPath := map[string]*types.Package{}
	for _, p := range current {
		byPath[p.PkgPath] = p.Types
	}
	for _, released := range readGoBaseline(t) {
		if broken := breakingChanges(released, byPath); len(broken) > 0 {
			t.Errorf("%s: removed or changed:\n\t%s\n%s", released.Path(), strings.Join(broken, "\n\t"), advice)
		}
	}
}

func writeGoBaseline(t *testing.T, pkgs []*packages.Package) {
	t.Helper()
	var buf bytes.Buffer
	archive := zip.NewWriter(&buf)
	for _, p := range pkgs {
		w, err := archive.Create(p.PkgPath)
		require.NoError(t, err)
		// The empty file set keeps local paths out of the baseline.
		require.NoError(t, gcexportdata.Write(w, token.NewFileSet(), p.Types))
	}
	require.NoError(t, archive.Close())
	require.NoError(t, os.WriteFile(goBaseline, buf.Bytes(), 0o600))
}

func readGoBaseline(t *testing.T) (pkgs []*types.Package) {
	t.Helper()
	archive, err := zip.OpenReader(goBaseline)
	require.NoError(t, err)
	defer archive.Close()
	require.NotEmpty(t, archive.File)
	for _, f := range archive.File {
		r, err := f.Open()
		require.NoError(t, err)
		p, err := gcexportdata.Read(r, token.NewFileSet(), map[string]*types.Package{}, f.Name)
		require.NoError(t, err)
		require.NoError(t, r.Close())
		pkgs = append(pkgs, p)
	}
	return pkgs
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
	p, err := sourceImporter{"p": "package p;" + source, "q": "package q; type B struct{ X int }"}.Import("p")
	require.NoError(t, err)
	return p
}
