// Package testcache keeps `go test` from reusing the result of a test after the programs that it runs have changed.
//
// The go command reuses a result while the test binary is the same, and so are the files and variables that its tests
// have read; see "go help test". It does not see what a child process reads, such as the sources of a program that
// `go build` compiles. Such a test would pass from the cache after its program was broken.
package testcache

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// RunVariable gets a new value for each `make test`, so that no test that calls Depend is cached there. The go command
// looks at the files only when a test has ended, and would take an edit during the run for tested.
const RunVariable = "TEST_RUN_ID"

// Depend ties the result of the running test to every file under root, including the programs in bin. A test must call
// it itself, because the go command does not see what TestMain reads.
func Depend(root string) {
	_ = os.Getenv(RunVariable)
	// Reading a directory covers the size and the modification time of each of its entries.
	_ = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		isHidden := path != root && strings.HasPrefix(filepath.Base(path), ".")
		if err == nil && isHidden && entry.IsDir() {
			return filepath.SkipDir
		}
		return nil
	})
}
