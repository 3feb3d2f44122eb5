package local

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

// realErrors provokes errors from the operating system.
func realErrors(t *testing.T) map[string]error {
	t.Helper()
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	require.NoError(t, os.WriteFile(file, nil, 0o600))
	garbage := filepath.Join(dir, "garbage")
	require.NoError(t, program.WriteExecutable(garbage, "no program"))
	_, noFile := os.ReadFile(filepath.Join(dir, "none"))
	_, notDir := os.ReadDir(filepath.Join(file, "x"))
	_, noAddress := net.Listen("tcp4", "192.0.2.1:0")
	return map[string]error{
		"noFile": noFile, "noFolder": notDir, "noAddress": noAddress,
		"noProgram": exec.Command(garbage).Run(),
	}
}

func TestClassify(t *testing.T) {
	t.Parallel()
	osErrors := realErrors(t)
	path := func(e syscall.Errno) error { return &os.PathError{Op: "write", Path: "/x", Err: e} }
	fork := func(e syscall.Errno) error { return &os.PathError{Op: "fork/exec", Path: "/x", Err: e} }
	_, malformed := parseID("x")
	for name, c := range map[string]struct {
		err  error
		want providers.Class
	}{
		"explicit not found":             {providerkit.WithClass(providers.ErrNotFound, errNoRecord), providers.ErrNotFound},
		"explicit quota":                 {providerkit.Quotaf("x"), providers.ErrQuotaExceeded},
		"explicit transient":             {providerkit.Transientf("x"), providers.ErrTransient},
		"explicit permanent":             {providerkit.Permanentf("x"), providers.ErrPermanent},
		"wrapped explicit class":         {fmt.Errorf("more: %w", providerkit.Permanentf("x")), providers.ErrPermanent},
		"explicit class overrides errno": {providerkit.Transientf("%w", syscall.ENOSPC), providers.ErrTransient},
		"a malformed ID":                 {malformed, providers.ErrPermanent},
		"the call was cancelled":         {context.Canceled, providers.ErrTransient},
		"the call ran out of time":       {fmt.Errorf("lock: %w", context.DeadlineExceeded), providers.ErrTransient},
		"disk full":                      {path(syscall.ENOSPC), providers.ErrQuotaExceeded},
		"disk quota":                     {path(syscall.EDQUOT), providers.ErrQuotaExceeded},
		"process descriptor limit":       {path(syscall.EMFILE), providers.ErrTransient},
		"system descriptor limit":        {path(syscall.ENFILE), providers.ErrTransient},
		"processes":                      {fork(syscall.EAGAIN), providers.ErrQuotaExceeded},
		"memory":                         {fork(syscall.ENOMEM), providers.ErrQuotaExceeded},
		"buffers":                        {os.NewSyscallError("socket", syscall.ENOBUFS), providers.ErrQuotaExceeded},
		"invalid executable":             {osErrors["noProgram"], providers.ErrPermanent},
		"busy executable":                {startError(fork(syscall.ETXTBSY)), providers.ErrTransient},
		"missing executable":             {startError(fork(syscall.ENOENT)), providers.ErrTransient},
		"forbidden executable":           {startError(fork(syscall.EACCES)), providers.ErrPermanent},
		"a file system without locks":    {path(syscall.ENOTSUP), providers.ErrPermanent},
		"no lock service":                {path(syscall.ENOLCK), providers.ErrPermanent},
		"missing file":                   {osErrors["noFile"], providers.ErrTransient},
		"not a directory":                {osErrors["noFolder"], providers.ErrTransient},
		"permission denied":              {path(syscall.EACCES), providers.ErrTransient},
		"a read-only disk":               {path(syscall.EROFS), providers.ErrTransient},
		"I/O error":                      {path(syscall.EIO), providers.ErrTransient},
		"unrelated error":                {errors.New("boom"), providers.ErrTransient},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Error(t, c.err)
			require.Equal(t, c.want, classify(c.err))
		})
	}
}

func TestBindError_SuggestsFix(t *testing.T) {
	t.Parallel()
	bind := func(e syscall.Errno) error { return &net.OpError{Op: "listen", Err: os.NewSyscallError("bind", e)} }
	for name, c := range map[string]struct {
		endpoint string
		err      error
		want     providers.Class
		wantText string
	}{
		"privileged port":     {"127.0.0.1:80", bind(syscall.EACCES), providers.ErrPermanent, "spec.port: 80"},
		"forbidden port":      {"127.0.0.1:3128", bind(syscall.EACCES), providers.ErrPermanent, "spec.port: 3128"},
		"blocked by policy":   {"127.0.0.1:3128", bind(syscall.EPERM), providers.ErrPermanent, "spec.port: 3128"},
		"unavailable address": {"127.64.0.1:3128", bind(syscall.EADDRNOTAVAIL), providers.ErrPermanent, singleAddressRange},
		"real bind error":     {"192.0.2.1:0", realErrors(t)["noAddress"], providers.ErrPermanent, "addressRange"},
		"no descriptors":      {"127.0.0.1:3128", bind(syscall.EMFILE), providers.ErrTransient, "too many"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := bindError(netip.MustParseAddrPort(c.endpoint), c.err)
			require.Equal(t, c.want, classify(err))
			require.ErrorContains(t, err, c.wantText)
		})
	}
}
