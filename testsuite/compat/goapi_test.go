package compat

import (
	"archive/zip"
	"bytes"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/go/gcexportdata"
	"golang.org/x/tools/go/packages"
)

const (
	module = "github.com/egressfleet/egressfleet/"
	// goBaseline holds the export data of each public package, named by its import path.
	goBaseline = "testdata/go-api.zip"
)

// loadPublic loads the packages whose exported names a release promises to keep.
var loadPublic = sync.OnceValues(func() ([]*packages.Package, error) {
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
	t.Parallel()
	current := publicPackages(t)
	if recording() {
		writeGoBaseline(t, current)
	}
	for _, released := range readGoBaseline(t) {
		i := slices.IndexFunc(current, func(p *packages.Package) bool { return p.PkgPath == released.Path() })
		if i < 0 {
			t.Errorf("%s: package removed\n%s", released.Path(), advice)
		} else if broken := breakingChanges(released, current[i].Types); len(broken) > 0 {
			t.Errorf("%s:\n\t%s\n%s", released.Path(), strings.Join(broken, "\n\t"), advice)
		}
	}
}

// newRoute matches a method added to an interface that oapi-codegen generates. Those
// interfaces have a method per route, and routes may be added.
var newRoute = regexp.MustCompile(`^(Client|ClientWithResponses|Server|StrictServer)Interface\.\w+: added$`)

func breakingChanges(released, current *types.Package) (messages []string) {
	for _, c := range apidiff.Changes(released, current).Changes {
		if !c.Compatible && !newRoute.MatchString(c.Message) {
			messages = append(messages, c.Message)
		}
	}
	return messages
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

func TestBreakingChanges(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, released, current string
		want                    []string
	}{
		{"new function", "func A() {}", "func A() {}; func B() {}", nil},
		{"rename with an alias", "type A int", "type B int; type A = B", nil},
		{"new route", "type ClientInterface interface{ A() }", "type ClientInterface interface{ A(); B() }", nil},
		{"removed function", "func A() {}", "", []string{"A: removed"}},
		{"new method to implement", "type P interface{ A() }", "type P interface{ A(); B() }", []string{"P.B: added"}},
	} {
		require.Equal(t, c.want, breakingChanges(typeCheck(t, c.released), typeCheck(t, c.current)), c.name)
	}
}

func typeCheck(t *testing.T, source string) *types.Package {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", "package p;"+source, 0)
	require.NoError(t, err)
	p, err := new(types.Config).Check(module+"p", fset, []*ast.File{file}, nil)
	require.NoError(t, err)
	return p
}
