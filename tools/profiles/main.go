// Command profiles generates the table of provider profiles in docs/reference/provider-contract.md.
// `make generate` runs it.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

//go:generate go run . ../..

// Only the text between these markers is generated.
const (
	beginMarker = "<!-- begin generated table; run make generate -->\n"
	endMarker   = "<!-- end generated table -->\n"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tools/profiles:", err)
		os.Exit(1)
	}
}

// run rewrites the page of the module whose root is the only argument.
func run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errors.New("usage: profiles ROOT")
	}
	types, err := loadProfiles(ctx, args[0])
	if err != nil {
		return err
	}
	path := filepath.Join(args[0], "docs", "reference", "provider-contract.md")
	page, err := os.ReadFile(path) //nolint:gosec // the page of this module
	if err != nil {
		return err
	}
	text, err := splice(string(page), table(types))
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(text), 0o644) //nolint:gosec // documentation is world-readable
}

// table renders one row per axis: the value that most types choose, and the types that differ.
func table(types []typeProfile) string {
	if len(types) == 0 {
		return ""
	}
	var rows strings.Builder
	rows.WriteString("| Axis | Usual value | Exceptions |\n|---|---|---|\n")
	for i, axis := range types[0].Profile.Axes() {
		var values []string // in order of first use
		users := map[string][]string{}
		for _, t := range types {
			value := t.Profile.Axes()[i].Choice
			if users[value] == nil {
				values = append(values, value)
			}
			users[value] = append(users[value], "`"+t.Type+"`")
		}
		slices.SortStableFunc(values, func(a, b string) int { return len(users[b]) - len(users[a]) })
		var exceptions []string
		for _, value := range values[1:] {
			exceptions = append(exceptions, fmt.Sprintf("%s (%s)", value, strings.Join(users[value], ", ")))
		}
		fmt.Fprintf(&rows, "| %s | %s | %s |\n", axis.Name, values[0], strings.Join(exceptions, "; "))
	}
	return rows.String()
}

// splice replaces the text between the markers with table.
func splice(page, table string) (string, error) {
	before, rest, found := strings.Cut(page, beginMarker)
	_, after, foundEnd := strings.Cut(rest, endMarker)
	if !found || !foundEnd {
		return "", fmt.Errorf("table markers are missing; add %q and %q",
			strings.TrimSpace(beginMarker), strings.TrimSpace(endMarker))
	}
	return before + beginMarker + "\n" + table + "\n" + endMarker + after, nil
}
