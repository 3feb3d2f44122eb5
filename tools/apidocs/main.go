// Command apidocs renders api/openapi.yaml as the page that the API serves at /docs.
//
// The worker could render it too, but the OpenAPI parser would add several megabytes to its resident memory.
package main

import (
	"errors"
	"fmt"
	"os"
)

//go:generate go run . ../../api/internal/web/docs.gen.html

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "tools/apidocs:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: apidocs FILE")
	}
	page, err := renderDocs()
	if err != nil {
		return err
	}
	return os.WriteFile(args[0], page, 0o644) //nolint:gosec // documentation is world-readable
}
