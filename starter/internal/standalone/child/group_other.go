//go:build !linux

package child

import "syscall"

// ownGroup puts a child in its own process group. Without Pdeathsig a child can outlive a
// killed starter; the next run then reports that its port is in use.
func ownGroup() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
