package program

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
)

// FindByDir returns the PIDs of the processes that have a path below dir on their command line,
// keyed by the path's last element.
func FindByDir(dir string) (map[string][]int, error) {
	list := commandLinesFromProc
	if runtime.GOOS != "linux" {
		list = commandLinesFromPS
	}
	all, err := list()
	if err != nil {
		return nil, err
	}
	pids := map[string][]int{}
	for id, args := range all {
		pid, err := strconv.Atoi(id)
		if err != nil {
			return nil, err
		}
		for _, arg := range args {
			if strings.HasPrefix(arg, dir+"/") {
				name := filepath.Base(arg)
				pids[name] = append(pids[name], pid)
			}
		}
	}
	return pids, nil
}

func commandLinesFromPS() (map[string][]string, error) {
	all := map[string][]string{}
	out, err := exec.Command("ps", "-axo", "pid=,command=").Output()
	for line := range strings.Lines(string(out)) {
		if f := strings.Fields(line); len(f) > 1 {
			all[f[0]] = f[1:]
		}
	}
	return all, err
}

func commandLinesFromProc() (map[string][]string, error) {
	all := map[string][]string{}
	files, err := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, file := range files {
		raw, err := os.ReadFile(file) //nolint:gosec // a path under /proc
		if err != nil || len(raw) == 0 {
			continue // the process has exited
		}
		all[filepath.Base(filepath.Dir(file))] = strings.Split(strings.Trim(string(raw), "\x00"), "\x00")
	}
	return all, err
}

// LookPath finds a server on PATH or in /usr/sbin. Its Debian package must have the same name.
func LookPath(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed; on Debian: apt-get install -y --no-install-recommends %[1]s", name)
}
