//go:build linux

package kubelab

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

const cgroupPrefix = "egressfleet-"

// cgroup is the parent cgroup of a node's Pods. Cgroups outlive namespaces, so a file lock marks
// those still in use.
type cgroup struct {
	name string
	lock *os.File
	dirs []string
}

func newCgroup() (g cgroup, err error) {
	roots, err := hierarchies()
	if err != nil {
		return g, err
	}
	locks := filepath.Join(os.Getenv(isolatedEnv), "egressfleet-cgroups") // shared by all runs
	if err := os.MkdirAll(locks, 0o700); err != nil {                     //nolint:gosec // set by Isolated
		return g, err
	}
	removeStaleCgroups(locks, roots)
	g = cgroup{name: cgroupPrefix + strings.ToLower(rand.Text()[:8])}
	if g.lock, err = os.Create(filepath.Join(locks, g.name)); err != nil { //nolint:gosec // generated path
		return g, err
	}
	if err := syscall.Flock(int(g.lock.Fd()), syscall.LOCK_EX); err != nil {
		return g, err
	}
	for _, root := range roots {
		g.dirs = append(g.dirs, filepath.Join(root, g.name))
	}
	return g, errors.Join(createCgroups(g.dirs)...)
}

// createCgroups creates dirs ready for a kubelet. In cgroup v1 a cpuset accepts no process until
// it has CPUs; in v2 the parent must delegate its controllers.
func createCgroups(dirs []string) (errs []error) {
	for _, dir := range dirs {
		errs = append(errs, delegateControllers(filepath.Dir(dir)),
			os.MkdirAll(dir, 0o755)) //nolint:gosec // usual cgroup mode
		for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
			text, err := os.ReadFile(filepath.Join(filepath.Dir(dir), name)) //nolint:gosec // kernel interface
			if err == nil {
				errs = append(errs, os.WriteFile(filepath.Join(dir, name), text, 0o600)) //nolint:gosec // as above
			}
		}
	}
	return errs
}

// delegateControllers enables dir's controllers for its children. This is never undone, because
// other processes may have come to rely on it.
func delegateControllers(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers")) //nolint:gosec // kernel interface
	if err != nil {
		return nil // cgroup v1 has no such file
	}
	var wanted []string
	for _, controller := range strings.Fields(string(text)) {
		if slices.Contains([]string{"cpu", "cpuset", "hugetlb", "io", "memory", "pids"}, controller) {
			wanted = append(wanted, "+"+controller)
		}
	}
	if len(wanted) == 0 {
		return nil
	}
	file := filepath.Join(dir, "cgroup.subtree_control")
	return os.WriteFile(file, []byte(strings.Join(wanted, " ")), 0o600) //nolint:gosec // kernel interface
}

// remove deletes the cgroup, retrying while its processes exit.
func (g cgroup) remove() {
	if g.lock == nil {
		return
	}
	for end := time.Now().Add(stopTimeout); !removeCgroups(g.dirs) && time.Now().Before(end); {
		<-time.After(50 * time.Millisecond)
	}
	_ = os.Remove(g.lock.Name())
	_ = g.lock.Close()
}

// removeStaleCgroups deletes cgroups left by killed runs.
func removeStaleCgroups(locks string, roots []string) {
	files, _ := filepath.Glob(filepath.Join(locks, cgroupPrefix+"*"))
	for _, file := range files {
		f, err := os.Open(file) //nolint:gosec // generated path
		if err != nil {
			continue
		}
		if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			old := cgroup{name: filepath.Base(file)}
			for _, root := range roots {
				old.dirs = append(old.dirs, filepath.Join(root, old.name))
			}
			if removeCgroups(old.dirs) {
				_ = os.Remove(file) //nolint:gosec // generated path
			}
		}
		_ = f.Close()
	}
}

// removeCgroups deletes dirs from the leaves up and reports whether all are gone.
func removeCgroups(dirs []string) bool {
	all := true
	for _, dir := range dirs {
		var found []string
		_ = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
			if err == nil && entry.IsDir() {
				found = append(found, path)
			}
			return nil
		})
		for _, path := range slices.Backward(found) {
			all = os.Remove(path) == nil && all
		}
	}
	return all
}

// hierarchies returns the cgroup mount points.
func hierarchies() (roots []string, err error) {
	text, err := os.ReadFile("/proc/self/mounts")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 2 && strings.HasPrefix(fields[2], "cgroup") {
			roots = append(roots, fields[1])
		}
	}
	if len(roots) == 0 {
		return nil, errors.New("no cgroup file system is mounted; the kubelet needs one")
	}
	return roots, nil
}
