package child

import "syscall"

// ownGroup puts a child in its own process group and terminates it if the CLI dies.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGTERM}
}
