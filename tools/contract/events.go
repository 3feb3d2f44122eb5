package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
)

// event is one line of "go test -json". Build events set ImportPath instead of Package.
type event struct {
	Action     string
	Package    string
	ImportPath string
	Test       string
	Output     string
}

// The actions that end a test or a package.
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
)

// decode reads the events of a stream.
func decode(r io.Reader) ([]event, error) {
	var events []event
	for decoder := json.NewDecoder(r); ; {
		var e event
		switch err := decoder.Decode(&e); {
		case errors.Is(err, io.EOF):
			return events, nil
		case err != nil:
			return events, fmt.Errorf("go test -json: %w", err)
		}
		events = append(events, e)
	}
}

// resultsOf returns the final action by package and test. It is "" for a test that never
// finished.
func resultsOf(events []event) map[string]map[string]string {
	results := map[string]map[string]string{}
	for _, e := range events {
		if results[e.Package] == nil {
			results[e.Package] = map[string]string{}
		}
		switch e.Action {
		case passed, failed, skipped:
			results[e.Package][e.Test] = e.Action
		case "start", "run":
			results[e.Package][e.Test] = ""
		}
	}
	return results
}

// rowResults returns the worst result of each row. A skip counts only if the row never ran.
func rowResults(results map[string]string, rows []string) map[string]string {
	found := map[string]string{}
	for name, result := range results {
		row := path.Base(name)
		if !slices.Contains(rows, row) || isSubtest(name, testMutants) {
			continue
		}
		previous, seen := found[row]
		if !seen || previous == skipped || previous == passed && result != skipped {
			found[row] = result
		}
	}
	return found
}

// inapplicablePattern matches the text of providertest.Suite.LeftOut.
var inapplicablePattern = regexp.MustCompile(`(\w+) does not fit the profile: `)

// inapplicableRows returns the rows that the profile of pkg's provider excludes.
func inapplicableRows(events []event, pkg string) (rows []string) {
	for _, e := range events {
		if match := inapplicablePattern.FindStringSubmatch(e.Output); e.Package == pkg && match != nil {
			rows = append(rows, match[1])
		}
	}
	return rows
}

func isSubtest(name, test string) bool { return strings.HasPrefix(name, test+"/") }

// outputOfFailures returns the output of failed tests and builds, in order.
func outputOfFailures(events []event) string {
	results := resultsOf(events)
	var text strings.Builder
	for _, e := range events {
		result, known := results[e.Package][e.Test]
		if e.Action == "build-output" || e.Action == "output" && (!known || result == failed || result == "") {
			text.WriteString(e.Output)
		}
	}
	return text.String()
}
