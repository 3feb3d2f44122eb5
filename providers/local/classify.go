package local

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/egressfleet/egressfleet/providers"
)

// classed is an error whose class was decided where it arose.
type classed struct {
	class providers.Class
	err   error
}

func (c *classed) Error() string { return c.err.Error() }
func (c *classed) Unwrap() error { return c.err }

func permanent(format string, args ...any) error {
	return &classed{providers.ErrPermanent, fmt.Errorf(format, args...)}
}

func quota(format string, args ...any) error {
	return &classed{providers.ErrQuotaExceeded, fmt.Errorf(format, args...)}
}

func notFound(format string, args ...any) error {
	return &classed{providers.ErrNotFound, fmt.Errorf(format, args...)}
}

func transient(format string, args ...any) error {
	return &classed{providers.ErrTransient, fmt.Errorf(format, args...)}
}

// quotaErrnos indicate resource exhaustion, which is unlikely to clear within seconds.
var quotaErrnos = []syscall.Errno{
	syscall.ENOSPC, syscall.EDQUOT, // disk
	syscall.EMFILE, syscall.ENFILE, // descriptors
	syscall.ENOMEM, syscall.ENOBUFS, // memory
	syscall.EAGAIN, // processes: fork past RLIMIT_NPROC
}

// permanentErrnos cannot be fixed by retrying.
var permanentErrnos = []syscall.Errno{
	syscall.ENOEXEC,                 // invalid executable format
	syscall.ENOTSUP, syscall.ENOLCK, // dir is on a file system without locks
}

// classify returns the class of err, defaulting to ErrTransient (contract §5). ENOENT is
// transient too, or an unmounted disk would make every instance look deleted.
func classify(err error) providers.Class {
	if c, ok := errors.AsType[*classed](err); ok {
		return c.class
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return providers.ErrTransient
	}
	if e, ok := errors.AsType[syscall.Errno](err); ok {
		return classifyErrno(e)
	}
	return providers.ErrTransient
}

func classifyErrno(e syscall.Errno) providers.Class {
	for _, x := range quotaErrnos {
		if e == x {
			return providers.ErrQuotaExceeded
		}
	}
	for _, r := range permanentErrnos {
		if e == r {
			return providers.ErrPermanent
		}
	}
	return providers.ErrTransient
}

// isNotExist reports whether err proves that a path does not exist. EACCES and ENOTDIR do not.
func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
