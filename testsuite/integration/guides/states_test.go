package guides_test

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const statesPage = "docs/reference/states.md"

// printedConstants says where the values that the product prints are declared, and under which headings the manual
// lists them.
var printedConstants = []struct {
	dir      string
	match    string // a regular expression for "Type.Name"; Type is empty for an untyped constant
	page     string // statesPage if empty
	headings string // a regular expression; every heading if empty
	noFix    bool   // the values only classify, and call for no action
}{
	{dir: "api/v1", match: `^Phase\.`, headings: "Phases of a proxy"},
	{dir: "api/v1", match: `^PoolPhase\.`, headings: "Phases of a Pool"},
	{dir: "api/v1", match: `^\.Condition`, headings: "Conditions of"},
	{dir: "api/v1", match: `^\.Reason`, headings: "Reasons of|Probe results"},
	{dir: "api/v1", match: `^\.Problem`, headings: "Problems"},
	{dir: "api/v1", match: `^Severity\.`, headings: "Problems", noFix: true},
	{dir: "api/v1", match: `^Rule\.`, headings: "Rules that refuse"},
	{dir: "api/v1", match: `^BudgetState\.`, headings: "Budget states"},
	{dir: "api/v1", match: `^ConfigurationState\.`, headings: "providers file"},
	{dir: "api/v1", match: `^UnsignedReason\.`, headings: "unsigned"},
	{dir: "api/v1", match: `^ReportKind\.`, page: "docs/guides/feedback.md", noFix: true},
	{dir: "activities/adoption", match: `^\.Reason`, headings: "Findings"},
	{dir: "activities/gc", match: `^\.Reason`, headings: "Findings"},
	{dir: "activities/ownership", match: `^\.Reason`, headings: "Findings"},
	{dir: "activities/providercheck", match: `^\.reason`, headings: "Checks of a provider"},
	{dir: "internal/gateway/proxyerr", match: `^Result\.`, headings: "Request results", noFix: true},
	{dir: "providers/shared/cloudapi", match: `^\.Reason`, headings: "Checks of a provider"},
	{dir: "providers/shared/diagnosis", match: `^\.Reason`, headings: "Checks of a provider"},
	{dir: "providers/shared/sourceranges/rangecheck", match: `^\.Reason`, headings: "Checks of a firewall"},
	{dir: "providers", match: `^Class\.`, headings: "Error classes"},
	{dir: "providers", match: `^FindingResult\.`, page: "docs/guides/doctor.md", noFix: true},
	{dir: "providers", match: `^\.Reason`, headings: "Checks of a provider"},
	{dir: "providers/aws", match: `^\.reason`, headings: "Checks of a provider"},
	{dir: "providers/local", match: `^\.Reason`, headings: "Checks of a provider"},
	{dir: "providers/kvm", match: `^\.Reason`, page: "docs/providers/kvm.md"},
}

func TestStates_ListsEveryPrintedConstantWithItsFix(t *testing.T) {
	t.Parallel()
	for _, source := range printedConstants {
		values := stringConstants(t, source.dir, regexp.MustCompile(source.match))
		require.NotEmpty(t, values, "%s has no constant that matches %s", source.dir, source.match)
		page := cmp.Or(source.page, statesPage)
		fixes := listedFixes(t, page, source.headings)
		for _, value := range values {
			fix, listed := fixes[value]
			assert.True(t, listed, "%s has no row for %s of %s", page, value, source.dir)
			if listed && !source.noFix {
				assert.NotEmpty(t, fix, "%s does not say what to do about %s", page, value)
			}
		}
	}
}

// proxyErrorType matches a string that is named like the error types of RFC 9209. The gateway has
// no constants for them.
var proxyErrorType = regexp.MustCompile(
	`"((?:dns|destination|connection|http|proxy|tls_(?:protocol|certificate|alert))_[a-z_]+)"`,
)

func TestStates_ListsEveryProxyStatusErrorWithItsFix(t *testing.T) {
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
	fixes := listedFixes(t, statesPage, "Proxy-Status errors")
	for _, errorType := range types {
		assert.NotEmpty(t, fixes[errorType], "%s does not say what to do about %s", statesPage, errorType)
	}
}

func isProductCode(file string) bool {
	return strings.HasSuffix(file, ".go") && !strings.HasSuffix(file, "_test.go")
}

var markdownTable = regexp.MustCompile(`(?m)(?:^\|.*\n)+`)

// listedFixes merges the fixesInTable of the page's sections whose heading matches.
func listedFixes(t *testing.T, page, headings string) map[string]string {
	t.Helper()
	wanted := regexp.MustCompile(headings)
	fixes := map[string]string{}
	for section := range strings.SplitSeq(read(t, page), "\n## ") {
		title, body, _ := strings.Cut(section, "\n")
		if !wanted.MatchString(title) {
			continue
		}
		for _, table := range markdownTable.FindAllString(body, -1) {
			maps.Copy(fixes, fixesInTable(table))
		}
	}
	return fixes
}

// fixesInTable maps each term in a table's first column to its cell under "What to do", or to "" if there is none.
func fixesInTable(table string) map[string]string {
	rows := strings.Split(strings.TrimSpace(table), "\n")
	column := slices.Index(strings.Split(rows[0], "|"), " What to do ")
	fixes := map[string]string{}
	for _, row := range rows[1:] {
		cells := strings.Split(row, "|")
		fix := ""
		if column > 0 && column < len(cells) {
			fix = strings.TrimSpace(cells[column])
		}
		for _, term := range inlineCode.FindAllString(cells[1], -1) {
			fixes[strings.Trim(term, "`")] = fix
		}
	}
	return fixes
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
