// Package testcache keeps `go test` from reusing the result of a test that runs other programs.
//
// The go command reuses a result while the test binary is the same, and so are the files and variables that its tests
// have read. It does not see what a child process reads, such as the sources of a program that `go build` compiles.
// It does not see what TestMain reads before m.Run either. Such a test would pass from the cache after its program
// was broken.
//
// Reading those sources from the test would not be enough. The go command looks at the files only when the test has
// ended, so it would take an edit that was made during the run for tested.
package testcache

import (
	"flag"
	"os"
	"strings"
	"sync"
)

// logFlag names the file in which a test binary lists what it has read. The go command passes the flag whenever it
// could cache the result, and caches nothing if the file is then missing.
const logFlag = "test.testlogfile"

var once sync.Once

// Disable keeps the result of this test binary out of the cache. It works in a test and in TestMain, where it parses
// the flags. It does nothing in other programs.
func Disable() {
	once.Do(func() {
		for _, arg := range os.Args[1:] {
			if path, ok := strings.CutPrefix(arg, "-"+logFlag+"="); ok {
				discardLog(path)
			}
		}
	})
}

func discardLog(path string) {
	if err := os.Remove(path); err == nil { //nolint:gosec // chosen by the go command
		return
	}
	// m.Run has yet to create the file. It would set the flag again if the flags had not been parsed.
	if !flag.Parsed() {
		flag.Parse()
	}
	if err := flag.Set(logFlag, ""); err != nil {
		panic(err)
	}
}
