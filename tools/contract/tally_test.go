package main

import (
	"bytes"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
)

// passingStream returns recorded "go test -json" output with two rows, two mutants and a
// provider that skips one row.
func passingStream(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("testdata/passing.jsonl")
	require.NoError(t, err)
	return string(text)
}

func testPlan() plan {
	return plan{
		rows:         []string{"SecretsStayInside", "CancelledCallReturns"},
		suitePackage: suitePackage, suites: []string{providersPrefix + "local"},
	}
}

// testResult returns the JSON fragment of a test's final event.
func testResult(action, pkg, test string) string {
	return `"Action":"` + action + `","Package":"` + module + "/" + pkg + `","Test":"` + test + `","Elapsed"`
}

// packageResult returns the JSON fragment of a package's final event.
func packageResult(action, pkg string) string {
	return `"Action":"` + action + `","Package":"` + module + "/" + pkg + `","Elapsed"`
}

// without removes the lines that contain text.
func without(stream, text string) string {
	var lines []string
	for line := range strings.Lines(stream) {
		if !strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

func TestTally_ReportsProblems(t *testing.T) {
	t.Parallel()
	const suite, local = "testsuite/providertest", "providers/local"
	const logged, check = testMutants + "/cloud-init_is_logged", testMutants + "/a_check_outlives_its_context"
	replace := func(from, to string) func(string) string {
		return func(stream string) string { return strings.ReplaceAll(stream, from, to) }
	}
	drop := func(text string) func(string) string {
		return func(stream string) string { return without(stream, text) }
	}
	for name, c := range map[string]struct {
		change  func(string) string
		plan    func(*plan)
		summary string
		problem string // expected substring; empty for no problems
	}{
		"everything passes": {
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"surviving mutant": {
			change:  replace(testResult(passed, suite, logged), testResult(failed, suite, logged)),
			summary: "providertest: 2 rows, 2 mutants, 1 killed",
			problem: "mutant cloud-init_is_logged is alive",
		},
		"skipped mutant": {
			change:  replace(testResult(passed, suite, logged), testResult(skipped, suite, logged)),
			summary: "providertest: 2 rows, 2 mutants, 1 killed",
			problem: "mutant cloud-init_is_logged is alive",
		},
		"unfinished mutant": {
			change:  drop(testResult(passed, suite, check)),
			summary: "providertest: 2 rows, 2 mutants, 1 killed",
			problem: "mutant a_check_outlives_its_context is alive",
		},
		"nested subtest is not a mutant": {
			change: func(stream string) string {
				return stream + `{` + testResult(passed, suite, logged+"/SecretsStayInside") + `:0}`
			},
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"slash in a mutant's name": {
			change: func(stream string) string {
				return stream + `{` + testResult(passed, suite, testMutants+"/create/is_slow") + `:0}`
			},
			summary: "providertest: 2 rows, 3 mutants, 3 killed",
		},
		"no mutant ran": {
			change:  drop(testMutants + "/"),
			summary: "providertest: 2 rows, 0 mutants, 0 killed",
			problem: "no mutant ran",
		},
		"only the parent test fails": {
			change:  replace(testResult(passed, suite, testMutants), testResult(failed, suite, testMutants)),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: testMutants + " did not pass",
		},
		"a row has no mutant": {
			change:  replace(testResult(passed, suite, testHasMutants), testResult(failed, suite, testHasMutants)),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "a row has no mutant",
		},
		"mutant coverage test did not run": {
			change:  drop(testHasMutants),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: testHasMutants + " did not pass",
		},
		"a row ran nowhere": {
			plan:    func(p *plan) { p.rows = append(p.rows, "CreateIsIdempotent") },
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "row CreateIsIdempotent has passed for no provider",
		},
		"a row passes for no provider": {
			change: func(stream string) string {
				return strings.ReplaceAll(without(stream, testResult(passed, local, "TestContract/SecretsStayInside")),
					`"Action":"pass","Package":"`+suitePackage+`","Test":"TestFake_MeetsContract/all_immediate/Secrets`,
					`"Action":"skip","Package":"`+suitePackage+`","Test":"TestFake_MeetsContract/all_immediate/Secrets`)
			},
			summary: "providertest: 1 rows, 2 mutants, 2 killed",
			problem: "row SecretsStayInside has passed for no provider",
		},
		"a row is skipped in one suite and passes in another": {
			change: func(stream string) string {
				return without(stream, `"TestContract/`) + `{` +
					testResult(skipped, suite, "TestOfAnother/SecretsStayInside") + `:0}` + `{` +
					testResult(skipped, local, "TestContract/SecretsStayInside") + `:0}`
			},
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"a provider's suite fails": {
			change:  replace(packageResult(passed, local), packageResult(failed, local)),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local: fail",
		},
		"a provider's tests do not end": {
			change:  drop(packageResult(passed, local)),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local did not end",
		},
		"a provider runs no row": {
			change:  drop(`"TestContract/`),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local ran no row: it needs a TestContract",
		},
		"a provider has no tests": {
			plan:    func(p *plan) { p.suites = append(p.suites, providersPrefix+"kvm") },
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/kvm did not end",
		},
		"another user of the suite fails": {
			plan:    func(p *plan) { p.suites, p.others = nil, p.suites },
			change:  replace(packageResult(passed, local), packageResult(failed, local)),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local: fail",
		},
		"another user of the suite may have no provider": {
			plan:    func(p *plan) { p.suites, p.others = nil, p.suites },
			change:  drop(`"TestContract/`),
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"allowed skip": {
			plan: func(p *plan) {
				p.allowedSkips = map[string][]string{providersPrefix + "local": {"CancelledCallReturns"}}
			},
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"unexpected skip": {
			plan:    func(p *plan) { p.allowedSkips = map[string][]string{providersPrefix + "local": {}} },
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local skips CancelledCallReturns",
		},
		"inapplicable row is not a skip": {
			change:  replace("is not checked: it needs Suite.Stall", "does not fit the profile: it has no calls"),
			plan:    func(p *plan) { p.allowedSkips = map[string][]string{providersPrefix + "local": {}} },
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
		},
		"stale allowed skip": {
			plan: func(p *plan) {
				p.allowedSkips = map[string][]string{providersPrefix + "local": {"CancelledCallReturns", "SecretsStayInside"}}
			},
			summary: "providertest: 2 rows, 2 mutants, 2 killed",
			problem: "providers/local no longer skips SecretsStayInside",
		},
		"nothing ran": {
			change:  func(string) string { return "" },
			summary: "providertest: 0 rows, 0 mutants, 0 killed",
			problem: "no mutant ran",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			stream, p := passingStream(t), testPlan()
			if c.change != nil {
				changed := c.change(stream)
				require.NotEqual(t, stream, changed, "the change must modify the stream")
				stream = changed
			}
			if c.plan != nil {
				c.plan(&p)
			}
			events, err := decode(strings.NewReader(stream))
			require.NoError(t, err)
			r := tally(events, p)
			require.Equal(t, c.summary, r.summary())
			problems := strings.Join(r.Problems, "\n")
			if c.problem == "" {
				require.Empty(t, problems)
			}
			require.Contains(t, problems, c.problem)
		})
	}
}

func TestTally_ListsSkippedRows(t *testing.T) {
	t.Parallel()
	events, err := decode(strings.NewReader(passingStream(t)))
	require.NoError(t, err)
	require.Equal(t, []string{
		module + "/testsuite/providertest: 2 of 2 rows passed",
		module + "/providers/local: 1 of 2 rows passed; left out: CancelledCallReturns",
	}, tally(events, testPlan()).Suites)
}

func TestPrintReport_FailsOnProblems(t *testing.T) {
	t.Parallel()
	stream := strings.ReplaceAll(passingStream(t), `"Action":"pass"`, `"Action":"fail"`) + `
{"ImportPath":"example.com/a","Action":"build-output","Output":"a.go:1:1: syntax error\n"}
{"ImportPath":"example.com/a","Action":"build-fail"}`
	events, err := decode(strings.NewReader(stream))
	require.NoError(t, err)
	var out bytes.Buffer
	require.ErrorContains(t, printReport(&out, tally(events, testPlan()), events), "conformance check failed")
	require.Contains(t, out.String(), "a.go:1:1: syntax error\n")
	require.Contains(t, out.String(), "CancelledCallReturns is not checked")
	require.True(t, strings.HasSuffix(out.String(), "\nprovidertest: 0 rows, 2 mutants, 0 killed\n"), out.String())

	out.Reset()
	events, err = decode(strings.NewReader(passingStream(t)))
	require.NoError(t, err)
	require.NoError(t, printReport(&out, tally(events, testPlan()), events))
	require.NotContains(t, out.String(), "=== RUN", "output of passing tests must be hidden")
	require.True(t, strings.HasSuffix(out.String(), "\nprovidertest: 2 rows, 2 mutants, 2 killed\n"))
}

func TestDecode_RejectsTruncatedStream(t *testing.T) {
	t.Parallel()
	_, err := decode(strings.NewReader(`{"Action":"start"}` + "\n" + `{"Action":`))
	require.ErrorContains(t, err, "go test -json")
}

func TestSuitesOf_IncludesEveryRegisteredType(t *testing.T) {
	t.Parallel()
	suites, others := suitesOf([]packageInfo{
		{ImportPath: providersPrefix + "new", TestImports: []string{suitePackage}},
		{ImportPath: providersPrefix + "local", XTestImports: []string{"testing", suitePackage}},
		{ImportPath: providersPrefix + "decorators", XTestImports: []string{"testing"}},
		{ImportPath: module + "/testsuite/a", XTestImports: []string{suitePackage}},
		{ImportPath: suitePackage, XTestImports: []string{suitePackage}},
	}, all.Factories())
	require.Equal(t, []string{module + "/testsuite/a"}, others)
	require.Contains(t, suites, providersPrefix+"new")
	for _, f := range all.Factories() {
		require.Contains(t, suites, providersPrefix+f.Type())
	}
	require.Len(t, suites, len(all.Factories())+1)
	suites, _ = suitesOf(nil, all.Factories())
	require.Len(t, suites, len(all.Factories()), "registered types count even without tests")
}
