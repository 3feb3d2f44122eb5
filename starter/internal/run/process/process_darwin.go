package process

import (
	"strings"

	"golang.org/x/sys/unix"
)

func list() (all []Process) {
	entries, _ := unix.SysctlKinfoProcSlice("kern.proc.all")
	for i := range entries {
		all = append(all, processOf(&entries[i]))
	}
	return all
}

func read(pid int) (_ Process, ok bool) {
	entry, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return Process{}, false
	}
	return processOf(entry), true
}

func processOf(entry *unix.KinfoProc) Process {
	const zombie = 5 // SZOMB in sys/proc.h
	p := Process{
		Parent:   int(entry.Eproc.Ppid),
		Group:    int(entry.Eproc.Pgid),
		Name:     unix.ByteSliceToString(entry.Proc.P_comm[:]),
		ignored:  uint64(entry.Proc.P_sigignore),
		isZombie: entry.Proc.P_stat == zombie,
	}
	p.PID = int(entry.Proc.P_pid)
	p.started = uint64(entry.Proc.P_starttime.Nano()) //nolint:gosec // it is after 1970
	p.Session, _ = unix.Getsid(p.PID)
	return p
}

// environOf returns the variables with which a process was started, after its arguments. It returns nothing if the
// process is another user's.
func environOf(pid int) []string {
	text, _ := unix.SysctlRaw("kern.procargs2", pid)
	return strings.Split(string(text), "\x00")
}

// Program returns p's name.
func (p Process) Program() string { return p.Name }

// ReadsFromOneOf reports false, because only Linux shows the pipes of other processes.
func (Process) ReadsFromOneOf([]Process) bool { return false }
