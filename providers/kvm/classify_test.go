package kvm

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"syscall"
	"testing"

	"github.com/digitalocean/go-libvirt"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func loadTestdata(t *testing.T, file string, dst any) {
	t.Helper()
	data, err := os.ReadFile("testdata/" + file)
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(data, dst))
}

// capturedError is an error recorded from a real libvirt.
type capturedError struct {
	Name, Op, Call, Message, Want string
	Code                          uint32
}

func (a capturedError) err() error {
	switch {
	case a.Code != 0:
		return &rpcError{"a", a.Call, libvirt.Error{Code: a.Code, Message: a.Message}}
	case a.Name == "rpc-interrupted":
		return &rpcError{"a", a.Call, libvirt.ErrInterrupted}
	default:
		return &rpcError{"a", a.Call, libvirt.ErrUnsupported}
	}
}

// alreadyDone maps an RPC to the predicate for errors that count as success.
var alreadyDone = map[string]func(error) bool{
	"DomainDestroy":          func(err error) bool { return isNoDomain(err) || isNotRunning(err) },
	"DomainCreate":           isAlreadyRunning,
	"StorageVolLookupByName": isNoVolume,
}

func TestClassify_CapturedErrors(t *testing.T) {
	t.Parallel()
	var cases []capturedError
	loadTestdata(t, "errors.json", &cases)
	require.NotEmpty(t, cases)
	for _, a := range cases {
		t.Run(a.Name, func(t *testing.T) {
			t.Parallel()
			switch a.Want {
			case "ok":
				require.True(t, alreadyDone[a.Call](a.err()))
			case "never-called":
				_, called := reflect.TypeFor[api]().MethodByName(a.Call)
				require.False(t, called, "the provider now uses this RPC; set the expected class in testdata")
			case "never-met": // the provider always passes the required flags
				require.NotZero(t, undefineAll&libvirt.DomainUndefineManagedSave)
				require.NotZero(t, undefineAll&libvirt.DomainUndefineSnapshotsMetadata)
				require.Equal(t, providers.ErrTransient, classify(a.Op, a.err()))
			case "retry-with-flags":
				flags, ok := unknownFlags(a.err())
				require.True(t, ok)
				require.Equal(t, uint64(0x100000), flags)
			default:
				require.Equal(t, providers.Class(a.Want), classify(a.Op, a.err()), a.Message)
			}
		})
	}
}

func TestErrorPredicates_DistinguishSimilarErrors(t *testing.T) {
	t.Parallel()
	invalid := func(text string) error {
		return virError(libvirt.ErrOperationInvalid, "Requested operation is not valid: %s", text)
	}
	for name, matched := range map[string]bool{
		"a running domain":   isAlreadyRunning(invalid("domain is already running")),
		"a stopped domain":   isNotRunning(invalid("domain is not running")),
		"a file in the pool": isVolumeExists(invalid("volume target path '/x' already exists")),
		"a name in use":      isNameTaken(virError(libvirt.ErrOperationFailed, "domain 'x' already exists with uuid y")),
	} {
		require.True(t, matched, name)
	}
	for name, matched := range map[string]bool{
		"an inactive network":         isAlreadyRunning(invalid("network 'isol' is not active")),
		"an inactive pool":            isNotRunning(invalid("storage pool 'p' is not active")),
		"a running domain, destroyed": isNotRunning(invalid("domain is already running")),
		"a full disk":                 isVolumeExists(virError(libvirt.ErrSystemError, "No space left on device")),
		"different code":              isAlreadyRunning(virError(libvirt.ErrInternalError, "domain is already running")),
		"connection failure":          isNoDomain(io.EOF),
		"a bad argument":              second(unknownFlags(virError(libvirt.ErrInvalidArg, "unsupported flags"))),
	} {
		require.False(t, matched, name)
	}
}

func second[T any](_ T, matched bool) bool { return matched }

func TestClassify_OtherErrors(t *testing.T) {
	t.Parallel()
	connError := func(r conn.Reason) error {
		return &conn.Error{Host: "a", Stage: conn.StageDial, Reason: r, Err: io.EOF}
	}
	for name, c := range map[string]struct {
		op   string
		err  error
		want providers.Class
	}{
		"missing domain in Get":    {providers.OpGet, virError(libvirt.ErrNoDomain, "x"), providers.ErrNotFound},
		"missing domain in Create": {providers.OpCreate, virError(libvirt.ErrNoDomain, "x"), providers.ErrTransient},
		"missing domain in Delete": {providers.OpDelete, virError(libvirt.ErrNoDomain, "x"), providers.ErrTransient},
		"missing domain in List":   {providers.OpList, virError(libvirt.ErrNoDomain, "x"), providers.ErrTransient},
		"no volume":                {providers.OpGet, virError(libvirt.ErrNoStorageVol, "x"), providers.ErrTransient},
		"no network":               {providers.OpGet, virError(libvirt.ErrNoNetwork, "x"), providers.ErrPermanent},
		"access denied":            {providers.OpGet, virError(libvirt.ErrAccessDenied, "x"), providers.ErrPermanent},
		"a busy device": {
			providers.OpDelete, virError(libvirt.ErrResourceBusy, "x"), providers.ErrTransient,
		},
		"a full quota": {
			providers.OpCreate, virError(libvirt.ErrSystemError, "Disk quota exceeded"), providers.ErrQuotaExceeded,
		},
		"no memory for libvirt": {
			providers.OpCreate, virError(libvirt.ErrNoMemory, "out of memory"), providers.ErrQuotaExceeded,
		},
		"no /dev/kvm": {
			providers.OpCreate, virError(libvirt.ErrInternalError, "Could not access KVM kernel module: x"),
			providers.ErrPermanent,
		},
		"an internal error": {
			providers.OpCreate, virError(libvirt.ErrInternalError, "x"), providers.ErrTransient,
		},
		"unknown code":      {providers.OpCreate, virError(4711, "x"), providers.ErrTransient},
		"unreachable host":  {providers.OpGet, connError(conn.Unreachable), providers.ErrTransient},
		"host key mismatch": {providers.OpGet, connError(conn.HostKeyMismatch), providers.ErrPermanent},
		"rejected login":    {providers.OpGet, connError(conn.Unauthorized), providers.ErrPermanent},
		"missing key file":  {providers.OpGet, connError(conn.FileMissing), providers.ErrTransient},
		"lost connection":   {providers.OpCreate, connError(conn.ConnectionLost), providers.ErrTransient},
		"closed connection": {providers.OpGet, syscall.EINVAL, providers.ErrTransient},
		"cancelled context": {providers.OpGet, context.Canceled, providers.ErrTransient},
		"a deadline": {
			providers.OpGet, fmt.Errorf("x: %w", context.DeadlineExceeded), providers.ErrTransient,
		},
		"unrelated error": {providers.OpGet, errors.New("odd"), providers.ErrTransient},
		"explicit class":  {providers.OpGet, fmt.Errorf("x: %w", providerkit.Permanentf("y")), providers.ErrPermanent},
		"unsupported RPC": {providers.OpGet, libvirt.ErrUnsupported, providers.ErrPermanent},
	} {
		require.Equal(t, c.want, classify(c.op, &rpcError{"a", "X", c.err}), name)
	}
}
