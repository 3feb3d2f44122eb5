//go:build !linux

package runner

import "syscall"

// endWithParent can ask for nothing here, so a command outlives a killed run. Its requests then fail.
func endWithParent() *syscall.SysProcAttr { return new(syscall.SysProcAttr) }
