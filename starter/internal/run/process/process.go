// Package process finds the processes that a command has started, also those whose parent has exited. It
// also notices their connections that bypass the proxy.
package process

import (
	"slices"
	"sync"
	"syscall"
)

// ID names one process for good, whereas the system uses a PID again.
type ID struct {
	PID     int
	started uint64 // in the system's own unit, and from its own epoch
}

// Process is a process that has not exited.
type Process struct {
	ID
	Parent, Group, Session int
	// Name is the system's, which has at most 16 bytes. The process may have chosen it.
	Name string

	ignored  uint64 // the lowest bit is for signal 1
	isZombie bool
}

// Ignores reports whether a signal has no effect on p. A shell has its background jobs ignore SIGINT.
func (p Process) Ignores(signal syscall.Signal) bool { return p.ignored&(1<<(signal-1)) != 0 }

// Family is a command with all that it has started. It is safe for concurrent use.
//
// The parents alone do not show that. Ctrl-C ends a script's shell at once, and the crawler in it then has init for its
// parent. So a process also belongs to the family if it has been seen in it before, or has inherited a variable that
// only the command was given.
type Family struct {
	variable string // NAME=VALUE
	started  uint64 // of the command

	mu    sync.Mutex
	known map[ID]bool // whether each process that has been judged is a member
}

// Follow returns the family of a child for which this process has not waited yet. variable is a line of the child's
// environment that is in that of no other process.
func Follow(pid int, variable string) *Family {
	f := &Family{variable: variable, started: ^uint64(0), known: map[ID]bool{}}
	if command, ok := read(pid); ok {
		f.started = command.started
		f.known[command.ID] = true
	}
	return f
}

// Members returns nothing on a system whose processes cannot be listed.
func (f *Family) Members() []Process {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.membersAmong(list(), func(pid int) bool { return slices.Contains(environOf(pid), f.variable) })
}

func (f *Family) membersAmong(all []Process, hasVariable func(pid int) bool) (members []Process) {
	children := map[int][]Process{}
	judged := map[ID]bool{}
	for _, p := range all {
		if p.isZombie || p.started < f.started {
			continue
		}
		isMember, isKnown := f.known[p.ID]
		if !isKnown {
			isMember = hasVariable(p.PID)
		}
		judged[p.ID] = isMember
		if isMember {
			members = append(members, p)
		} else {
			children[p.Parent] = append(children[p.Parent], p)
		}
	}
	for i := 0; i < len(members); i++ { // members grows
		for _, child := range children[members[i].PID] {
			judged[child.ID] = true
			members = append(members, child)
		}
	}
	f.known = judged
	return members
}
