package local

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"syscall"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// quotaErrnos indicate resource exhaustion, which is unlikely to clear within seconds. A lack of descriptors is not
// among them: it is the worker's own trouble, and passes when connections close.
var quotaErrnos = []syscall.Errno{
	syscall.ENOSPC, syscall.EDQUOT, // disk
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
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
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
	switch {
	case slices.Contains(quotaErrnos, e):
		return providers.ErrQuotaExceeded
	case slices.Contains(permanentErrnos, e):
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

// isNotExist reports whether err proves that a path does not exist. EACCES and ENOTDIR do not.
func isNotExist(err error) bool { return errors.Is(err, fs.ErrNotExist) }
