package main

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
)

// These must match the test names in testsuite/providertest.
const (
	testMutants    = "TestSuite_CatchesEveryMutant" // one subtest for each mutant
	testHasMutants = "TestRows_AllHaveMutants"
)

// plan describes the tests that are expected to run.
type plan struct {
	rows         []string // the names of the suite's rows
	suitePackage string   // the package that tests the suite
	suites       []string // provider packages, which must run the suite
	others       []string // packages that may run it
	// allowedSkips lists, by package, exactly the applicable rows that may be skipped.
	allowedSkips map[string][]string
}

// report summarises a run.
type report struct {
	Rows, Mutants, Killed int
	Suites                []string // a line for each package that runs the suite
	Problems              []string // empty on success
}

// summary returns the last line of the output.
func (r report) summary() string {
	return fmt.Sprintf("providertest: %d rows, %d mutants, %d killed", r.Rows, r.Mutants, r.Killed)
}

// tally compares the events with the plan. A row counts if it passed for any provider, and a
// mutant is killed if its subtest passed.
func tally(events []event, p plan) report {
	results := resultsOf(events)
	var r report
	passedRows := map[string]bool{}
	for _, pkg := range slices.Concat([]string{p.suitePackage}, p.suites, p.others) {
		rows := rowResults(results[pkg], p.rows)
		r.checkPackage(pkg, results[pkg])
		if len(rows) == 0 {
			if !slices.Contains(p.others, pkg) {
				r.problem("%s ran no row: it needs a TestContract that runs providertest.Suite", pkg)
			}
			continue
		}
		for row, result := range rows {
			passedRows[row] = passedRows[row] || result == passed
		}
		excluded := inapplicableRows(events, pkg)
		out := skippedRows(rows, p.rows, excluded)
		r.Suites = append(r.Suites, formatSuite(pkg, rows, out, len(p.rows)))
		if allowed, ok := p.allowedSkips[pkg]; ok {
			r.checkSkips(pkg, allowed, out, p.rows)
		}
	}
	for _, row := range p.rows {
		if !passedRows[row] {
			r.problem("row %s has passed for no provider", row)
			continue
		}
		r.Rows++
	}
	r.checkMutants(results[p.suitePackage])
	return r
}

func (r *report) problem(format string, args ...any) {
	r.Problems = append(r.Problems, fmt.Sprintf(format, args...))
}

// checkPackage checks the package's overall result, which is stored under the test name "".
func (r *report) checkPackage(pkg string, results map[string]string) {
	switch {
	case results[""] == "":
		r.problem("%s did not end", pkg)
	case results[""] != passed:
		r.problem("%s: %s", pkg, results[""])
	}
}

// checkSkips reports unexpected skips and stale entries in allowedSkips.
func (r *report) checkSkips(pkg string, allowed, actual, rows []string) {
	for _, row := range rows {
		switch isAllowed, isSkipped := slices.Contains(allowed, row), slices.Contains(actual, row); {
		case isSkipped && !isAllowed:
			r.problem("%s skips %s; add its Lab hook, or list it in tools/contract/skips.go", pkg, row)
		case isAllowed && !isSkipped:
			r.problem("%s no longer skips %s; remove it from tools/contract/skips.go", pkg, row)
		}
	}
}

// checkMutants counts the mutants and reports the survivors.
func (r *report) checkMutants(results map[string]string) {
	if results[testHasMutants] != passed {
		r.problem("%s did not pass: a row has no mutant", testHasMutants)
	}
	if results[testMutants] != passed {
		r.problem("%s did not pass", testMutants)
	}
	for _, name := range slices.Sorted(maps.Keys(results)) {
		mutant, ok := strings.CutPrefix(name, testMutants+"/")
		if !ok || isNestedSubtest(name, results) {
			continue
		}
		r.Mutants++
		if results[name] == passed {
			r.Killed++
			continue
		}
		r.problem("mutant %s is alive: its test did not pass", mutant)
	}
	if r.Mutants == 0 {
		r.problem("no mutant ran")
	}
}

// isNestedSubtest distinguishes a mutant's own subtests from mutants with a slash in their name.
func isNestedSubtest(name string, results map[string]string) bool {
	for parent := path.Dir(name); parent != testMutants && parent != "."; parent = path.Dir(parent) {
		if _, ok := results[parent]; ok {
			return true
		}
	}
	return false
}

// skippedRows returns the rows that apply to a package's profile but did not run.
func skippedRows(ran map[string]string, rows, inapplicable []string) (out []string) {
	for _, row := range rows {
		result, ok := ran[row]
		if (!ok || result == skipped) && !slices.Contains(inapplicable, row) {
			out = append(out, row)
		}
	}
	return out
}

// formatSuite returns a package's line of the report.
func formatSuite(pkg string, ran map[string]string, out []string, rows int) string {
	passes := 0
	for _, result := range ran {
		if result == passed {
			passes++
		}
	}
	text := fmt.Sprintf("%s: %d of %d rows passed", pkg, passes, rows)
	if len(out) > 0 {
		text += "; left out: " + strings.Join(out, ", ")
	}
	return text
}
