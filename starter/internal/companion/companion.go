// Package companion finds the programs that the CLI starts: the worker, the Temporal CLI and a
// backend program. Programs installed with the CLI take precedence over those on PATH.
package companion

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
)

const (
	module     = "github.com/egressfleet/egressfleet"
	workerName = "egressfleet-worker"
)

// Worker returns the absolute path of the worker.
func Worker() (path string, err error) { return current().worker() }

// Find returns the absolute path of a program. A name with a slash is a path and is not searched for.
func Find(name string) (path string, err error) { return current().find(name) }

// searchPath holds the directories to search, in order.
type searchPath struct {
	own  []string // of the CLI, and of the symlink that it was called by
	path []string // from PATH
}

func current() searchPath {
	self, _ := os.Executable() // without it, the other directories are still searched
	calledAs, _ := exec.LookPath(os.Args[0])
	return newSearchPath(os.Getenv("PATH"), self, calledAs)
}

func newSearchPath(pathVariable string, executables ...string) searchPath {
	var s searchPath
	for _, file := range executables {
		target, err := filepath.EvalSymlinks(file)
		if file == "" || err != nil {
			continue
		}
		for _, f := range []string{target, file} {
			if dir, err := filepath.Abs(filepath.Dir(f)); err == nil && !slices.Contains(s.own, dir) {
				s.own = append(s.own, dir)
			}
		}
	}
	// Like exec.LookPath, never run a program from a relative entry such as ".".
	s.path = slices.DeleteFunc(filepath.SplitList(pathVariable), func(dir string) bool { return !filepath.IsAbs(dir) })
	return s
}

func (s searchPath) worker() (string, error) {
	platform := "-" + runtime.GOOS + "-" + runtime.GOARCH
	beside := programs(s.own, workerName, workerName+platform, "worker", "worker"+platform)
	for _, path := range slices.Concat(beside, programs(s.path, workerName)) {
		// A shared directory such as /usr/bin may hold an unrelated program called "worker".
		if filepath.Base(path) == workerName || builtFromModule(path) {
			return path, nil
		}
	}
	if info, ok := debug.ReadBuildInfo(); ok && dependsOnModule(info) { // our worker would lack this CLI's providers
		return "", fmt.Errorf("%s; build it with this program's providers from %s/worker/workermain, and put it there",
			s.missing(workerName), module)
	}
	return "", fmt.Errorf("%s; run \"make install\" in a checkout, or \"go install %s/worker/%s@%s\"",
		s.missing(workerName), module, workerName, moduleVersion())
}

func (s searchPath) find(name string) (string, error) {
	if strings.ContainsRune(name, filepath.Separator) {
		path, err := exec.LookPath(name)
		if err != nil {
			return "", err
		}
		return filepath.Abs(path)
	}
	if found := programs(slices.Concat(s.own, s.path), name); len(found) > 0 {
		return found[0], nil
	}
	return "", fmt.Errorf("%s; install it there, or give its path", s.missing(name))
}

func (s searchPath) missing(name string) string {
	return fmt.Sprintf("%s was not found in %s", name, strings.Join(append(slices.Clone(s.own), "PATH"), " or "))
}

// programs returns the executable files with one of the names, ordered by directory.
func programs(dirs []string, names ...string) (found []string) {
	for _, dir := range dirs {
		for _, name := range names {
			if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil && !slices.Contains(found, path) {
				found = append(found, path)
			}
		}
	}
	return found
}

func builtFromModule(path string) bool {
	info, err := buildinfo.ReadFile(path)
	return err == nil && info.Main.Path == module
}

// dependsOnModule is true for a program that a user has built with providers of their own.
func dependsOnModule(info *debug.BuildInfo) bool {
	return slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return m.Path == module })
}

// moduleVersion returns the version with which `go install` gives a worker that matches this CLI.
func moduleVersion() string {
	if info, ok := debug.ReadBuildInfo(); ok && info.Main.Sum != "" {
		return info.Main.Version
	}
	return "latest"
}
