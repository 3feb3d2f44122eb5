package supervision

import (
	"errors"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
)

// ProviderFlag is a fact about one provider of a fleet that "egressfleet run" has started.
type ProviderFlag string

const (
	// Withheld forbids the worker to change anything on the provider. The supervisor sets it before the first worker
	// starts, on a provider that it could not list, and clears it after a listing.
	Withheld ProviderFlag = "withheld"
	// Unused means that no create has been sent to the provider, so that a run can end without its answer. The
	// supervisor sets it before the first worker starts, and a worker clears it before it sends a create.
	Unused ProviderFlag = "unused"
)

// ProviderFlags is a directory with an empty file for each flag that is set. Messages would not do, because the flags
// must outlast a kill of both processes. If the directory is lost, every provider counts as used.
type ProviderFlags struct{ Dir string }

func (f ProviderFlags) path(provider string, flag ProviderFlag) string {
	return filepath.Join(f.Dir, url.PathEscape(provider)+"."+string(flag))
}

// Has reports whether a flag is set. The zero ProviderFlags has none.
func (f ProviderFlags) Has(provider string, flag ProviderFlag) bool {
	if f.Dir == "" {
		return false
	}
	_, err := os.Stat(f.path(provider, flag))
	return err == nil
}

// Set sets a flag.
func (f ProviderFlags) Set(provider string, flag ProviderFlag) error {
	if err := os.MkdirAll(f.Dir, 0o700); err != nil {
		return err
	}
	return atomicfile.Write(f.path(provider, flag), nil, 0o600)
}

// Clear clears a flag for good, also across a crash of the machine.
func (f ProviderFlags) Clear(provider string, flag ProviderFlag) error {
	if err := os.Remove(f.path(provider, flag)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	// A missing file needs the sync too, because a concurrent call may only just have removed it.
	err := atomicfile.SyncDir(f.Dir)
	cannotSync := errors.Is(err, errors.ErrUnsupported) || errors.Is(err, syscall.EINVAL) // on this file system
	if cannotSync || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
