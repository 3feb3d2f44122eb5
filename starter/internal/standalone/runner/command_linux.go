package runner

import "syscall"

// endWithParent terminates a command whose run has been killed, and whose proxy is therefore gone.
func endWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM} }
