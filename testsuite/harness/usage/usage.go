// Package usage reads the memory and CPU usage of Linux processes from /proc.
package usage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// ticksPerSecond is USER_HZ, which is the same on every Linux platform that Go supports.
const ticksPerSecond = 100

const mebibyte = 1 << 20

// Usage is the resource usage of a process. Sizes are in bytes.
type Usage struct {
	RSS, PeakRSS          int64
	Anonymous, FileBacked int64 // parts of RSS; FileBacked includes the binary
	MajorFaults           int64 // rises steadily if the binary's pages do not fit in memory
	User, Kernel          time.Duration
	Children              time.Duration // CPU time of exited children
}

// CPU returns the sum of user and kernel time.
func (u Usage) CPU() time.Duration { return u.User + u.Kernel }

func (u Usage) String() string {
	return fmt.Sprintf("rss=%s rss_max=%s own=%s files=%s major_faults=%d user=%s kernel=%s",
		mib(u.RSS), mib(u.PeakRSS), mib(u.Anonymous), mib(u.FileBacked), u.MajorFaults, u.User, u.Kernel)
}

func mib(bytes int64) string { return fmt.Sprintf("%.1fMiB", float64(bytes)/mebibyte) }

// Of returns the usage of a process, or an error if it has exited.
func Of(pid int) (Usage, error) {
	dir := filepath.Join("/proc", strconv.Itoa(pid))
	status, err := os.ReadFile(filepath.Join(dir, "status")) //nolint:gosec // a /proc path
	if err != nil {
		return Usage{}, err
	}
	stat, err := os.ReadFile(filepath.Join(dir, "stat")) //nolint:gosec // a /proc path
	if err != nil {
		return Usage{}, err
	}
	return Parse(string(status), string(stat))
}

// Descriptors returns the number of files that a process has open.
func Descriptors(pid int) (int, error) {
	all, err := os.ReadDir(filepath.Join("/proc", strconv.Itoa(pid), "fd"))
	return len(all), err
}

// Written returns the bytes that a process has sent to storage. The kernel counts each page that it makes dirty.
func Written(pid int) (int64, error) {
	text, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "io"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(Field(string(text), "write_bytes:"), 10, 64)
}

// Parse parses the contents of /proc/PID/status and /proc/PID/stat.
func Parse(status, stat string) (u Usage, err error) {
	var errs []error
	parseInt := func(name, text string) int64 {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", name, err))
		}
		return n
	}
	for name, dst := range map[string]*int64{
		"VmRSS:": &u.RSS, "VmHWM:": &u.PeakRSS, "RssAnon:": &u.Anonymous, "RssFile:": &u.FileBacked,
	} {
		*dst = parseInt(name, Field(status, name)) << 10
	}
	fields := statFields(stat)
	const majflt, utime, stime, cutime, cstime = 9, 11, 12, 13, 14
	if len(fields) <= cstime {
		return u, fmt.Errorf("/proc/PID/stat has %d fields after the name", len(fields))
	}
	u.MajorFaults = parseInt("majflt", fields[majflt])
	cpuTime := func(name string, n int) time.Duration {
		return time.Duration(parseInt(name, fields[n])) * time.Second / ticksPerSecond
	}
	u.User, u.Kernel = cpuTime("utime", utime), cpuTime("stime", stime)
	u.Children = cpuTime("cutime", cutime) + cpuTime("cstime", cstime)
	return u, errors.Join(errs...)
}

// PSS returns a process's proportional set size in bytes. Unlike RSS, it can be summed over
// processes that share memory, such as those of PostgreSQL.
func PSS(pid int) (int64, error) {
	rollup, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "smaps_rollup"))
	if err != nil {
		return 0, err
	}
	return parsePSS(string(rollup))
}

// parsePSS parses the contents of /proc/PID/smaps_rollup.
func parsePSS(rollup string) (int64, error) {
	kibibytes, err := strconv.ParseInt(Field(rollup, "Pss:"), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("parsing Pss: %w", err)
	}
	return kibibytes << 10, nil
}

// Field returns the second field of the first line whose first field is name, or "".
func Field(text, name string) string {
	for line := range strings.Lines(text) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == name {
			return fields[1]
		}
	}
	return ""
}

// TreeCPU returns the CPU time of a process and its descendants. Exited descendants count once
// they have been reaped.
func TreeCPU(pid int) (total time.Duration, err error) {
	stats := map[int]string{}
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return 0, err
	}
	for _, path := range paths {
		id, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		if text, err := os.ReadFile(path); err == nil { //nolint:gosec // a /proc path
			stats[id] = string(text)
		}
	}
	if stats[pid] == "" {
		return 0, fmt.Errorf("process %d: %w", pid, os.ErrNotExist)
	}
	return treeCPU(stats, pid)
}

// treeCPU sums a process tree from the contents of /proc/PID/stat, keyed by PID.
func treeCPU(stats map[int]string, pid int) (time.Duration, error) {
	const ppid, utime, cstime = 1, 11, 14 // field indexes after the program name
	fields := statFields(stats[pid])
	if len(fields) <= cstime {
		return 0, fmt.Errorf("/proc/%d/stat has %d fields after the name", pid, len(fields))
	}
	var total time.Duration
	for _, token := range fields[utime : cstime+1] {
		n, err := strconv.ParseInt(token, 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
		}
		total += time.Duration(n) * time.Second / ticksPerSecond
	}
	for child, text := range stats {
		if childFields := statFields(text); len(childFields) <= ppid || childFields[ppid] != strconv.Itoa(pid) {
			continue
		}
		childCPU, err := treeCPU(stats, child)
		if err != nil {
			return 0, err
		}
		total += childCPU
	}
	return total, nil
}

// statFields splits /proc/PID/stat after the program name, which is in parentheses and may
// contain spaces.
func statFields(stat string) []string {
	return strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
}
