// Command contract runs the conformance suite against every provider and mutant and prints a
// summary. Providers are discovered from their factories and test imports. It exits with 1 if a
// mutant survives, a row has no mutant, a provider fails, lacks a suite or skips an unexpected
// row, or nothing ran.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

const (
	module          = "github.com/egressfleet/egressfleet"
	suitePackage    = module + "/testsuite/providertest"
	providersPrefix = module + "/providers/"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "tools/contract:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, out io.Writer) error {
	listed, err := listPackages(ctx)
	if err != nil {
		return err
	}
	p := plan{rows: rowNames(), suitePackage: suitePackage, allowedSkips: allowedSkips()}
	p.suites, p.others = suitesOf(listed, all.Factories())
	events, err := runTests(ctx, suitePackage)
	if err != nil {
		return err
	}
	more, err := runTests(ctx, slices.Concat([]string{"-run=^TestContract"}, p.suites, p.others)...)
	if err != nil {
		return err
	}
	events = append(events, more...)
	return printReport(out, tally(events, p), events)
}

// printReport prints r and returns an error if it has problems.
func printReport(out io.Writer, r report, events []event) error {
	var text strings.Builder
	if len(r.Problems) > 0 {
		text.WriteString(outputOfFailures(events) + "\n")
	}
	for _, suite := range r.Suites {
		text.WriteString(suite + "\n")
	}
	for _, problem := range r.Problems {
		text.WriteString("PROBLEM: " + problem + "\n")
	}
	if _, err := io.WriteString(out, text.String()+r.summary()+"\n"); err != nil {
		return err
	}
	if len(r.Problems) > 0 {
		return fmt.Errorf("conformance check failed with %d problems; the first is: %s", len(r.Problems), r.Problems[0])
	}
	return nil
}

func rowNames() []string {
	rows := providertest.Rows()
	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = row.Name
	}
	return names
}

// packageInfo is the part of "go list -json" that suitesOf needs.
type packageInfo struct {
	ImportPath                string
	TestImports, XTestImports []string
}

// suitesOf returns the packages that must run the suite: every registered provider, and any
// package under providers/ that imports it. The remaining importers are returned as others.
func suitesOf(listed []packageInfo, factories []registry.Factory) (suites, others []string) {
	for _, f := range factories {
		suites = append(suites, providersPrefix+f.Type())
	}
	for _, l := range listed {
		switch {
		case l.ImportPath == suitePackage || !slices.Contains(append(l.TestImports, l.XTestImports...), suitePackage):
		case strings.HasPrefix(l.ImportPath, providersPrefix):
			suites = append(suites, l.ImportPath)
		default:
			others = append(others, l.ImportPath)
		}
	}
	slices.Sort(suites)
	return slices.Compact(suites), others
}

func listPackages(ctx context.Context) ([]packageInfo, error) {
	out, err := exec.CommandContext(ctx, "go", "list", "-json=ImportPath,TestImports,XTestImports", module+"/...").Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var all []packageInfo
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var l packageInfo
		if err := decoder.Decode(&l); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		all = append(all, l)
	}
	return all, nil
}

// runTests runs go test without its cache and returns the events. A failing test is not an
// error.
func runTests(ctx context.Context, args ...string) ([]event, error) {
	args = append([]string{"test", "-json", "-count=1"}, args...)
	cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // the packages are our own
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if exit, isExit := errors.AsType[*exec.ExitError](err); err != nil && (!isExit || !exit.Exited()) {
		return nil, fmt.Errorf("go test: %w", err)
	}
	return decode(bytes.NewReader(out))
}
