//go:build !linux && !darwin

package process

func list() []Process { return nil }

func read(int) (_ Process, ok bool) { return Process{}, false }

func environOf(int) []string { return nil }

// Program returns p's name.
func (p Process) Program() string { return p.Name }

// ReadsFromOneOf reports false, because only Linux shows the pipes of other processes.
func (Process) ReadsFromOneOf([]Process) bool { return false }
