package guides_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const glossaryPage = "docs/reference/glossary.md"

// printedConstants says where the values that the product prints are declared, and which page
// defines them.
var printedConstants = []struct {
	dir   string
	match string // a regular expression for "Type.Name"; Type is empty for an untyped constant
	page  string
}{
	{"api/v1", `^(Phase|PoolPhase|Severity|Rule|BudgetState|ConfigurationState)\.`, glossaryPage},
	{"api/v1", `^(ReportKind|UnsignedReason)\.`, glossaryPage},
	{"api/v1", `^\.(Condition|Reason)`, glossaryPage},
	{"api/v1", `^\.Problem`, "docs/reference/api.md"},
	{"activities/adoption", `^\.Reason`, glossaryPage},
	{"activities/gc", `^\.Reason`, glossaryPage},
	{"activities/ownership", `^\.Reason`, glossaryPage},
	{"internal/gateway/proxyerr", `^Result\.`, glossaryPage},
	{"internal/provider/sourceranges/rangecheck", `^\.Reason`, glossaryPage},
	{"providers", `^(Class\.|FindingResult\.|\.Reason)`, glossaryPage},
	{"providers/kvm", `^\.Reason`, "docs/providers/kvm.md"},
}

func TestGlossary_DefinesEveryPrintedConstant(t *testing.T) {
	t.Parallel()
	for _, source := range printedConstants {
		values := stringConstants(t, source.dir, regexp.MustCompile(source.match))
		require.NotEmpty(t, values, "%s has no constant that matches %s", source.dir, source.match)
		require.Empty(t, undefinedTerms(t, source.page, values), "%s lacks rows for terms of %s", source.page, source.dir)
	}
}

// proxyErrorType matches a string that is named like the error types of RFC 9209. The gateway has
// no constants for them.
var proxyErrorType = regexp.MustCompile(
	`"((?:dns|destination|connection|http|proxy|tls_(?:protocol|certificate|alert))_[a-z_]+)"`,
)

func TestGlossary_DefinesEveryProxyStatusError(t *testing.T) {
	t.Parallel()
	var types []string
	for _, file := range repoFiles(t) {
		if !strings.HasPrefix(file, "internal/gateway/") || !isProductCode(file) {
			continue
		}
		for _, found := range proxyErrorType.FindAllStringSubmatch(read(t, file), -1) {
			types = append(types, found[1])
		}
	}
	require.NotEmpty(t, types)
	require.Empty(t, undefinedTerms(t, glossaryPage, types), "%s lacks rows for these errors", glossaryPage)
}

func isProductCode(file string) bool {
	return strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
}

var firstCell = regexp.MustCompile(`(?m)^\|[^|\n]*\|`)

// undefinedTerms returns the terms that are not in the first column of any table of the page.
func undefinedTerms(t *testing.T, page string, terms []string) []string {
	t.Helper()
	defined := strings.Join(firstCell.FindAllString(read(t, page), -1), "")
	return slices.DeleteFunc(slices.Clone(terms), func(term string) bool {
		return strings.Contains(defined, "`"+term+"`")
	})
}

// stringConstants returns the values of the package's string constants whose "Type.Name" matches.
func stringConstants(t *testing.T, dir string, match *regexp.Regexp) (values []string) {
	t.Helper()
	for _, spec := range constantSpecs(t, dir) {
		typeName := ""
		if ident, ok := spec.Type.(*ast.Ident); ok {
			typeName = ident.Name
		}
		for i, expression := range spec.Values {
			literal, ok := expression.(*ast.BasicLit)
			if !ok || literal.Kind != token.STRING || !match.MatchString(typeName+"."+spec.Names[i].Name) {
				continue
			}
			value, err := strconv.Unquote(literal.Value)
			require.NoError(t, err)
			values = append(values, value)
		}
	}
	return values
}

func constantSpecs(t *testing.T, dir string) (specs []*ast.ValueSpec) {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	require.NoError(t, err)
	for _, path := range paths {
		if !isProductCode(path) {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		require.NoError(t, err)
		for _, declaration := range file.Decls {
			group, ok := declaration.(*ast.GenDecl)
			if !ok || group.Tok != token.CONST {
				continue
			}
			for _, spec := range group.Specs {
				if constant, ok := spec.(*ast.ValueSpec); ok {
					specs = append(specs, constant)
				}
			}
		}
	}
	return specs
}
