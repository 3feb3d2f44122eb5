package kvm

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// classify returns the class of err, defaulting to ErrTransient. Only Get may report ErrNotFound
// (contract §5).
func classify(op string, err error) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	if class, ok := imageErrorClass(err); ok {
		return class
	}
	if connErr, ok := errors.AsType[*conn.Error](err); ok {
		if connErr.Permanent() {
			return providers.ErrPermanent
		}
		return providers.ErrTransient
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return providers.ErrTransient
	}
	if errors.Is(err, libvirt.ErrUnsupported) { // libvirt is too old for this RPC
		return providers.ErrPermanent
	}
	code, text, ok := errorCode(err)
	switch {
	case !ok:
		return providers.ErrTransient // the connection failed
	case code == libvirt.ErrNoDomain && op == providers.OpGet:
		return providers.ErrNotFound
	}
	return classifyLibvirtError(code, text)
}

func classifyLibvirtError(code libvirt.ErrorNumber, text string) providers.Class {
	switch {
	case code == libvirt.ErrNoMemory, containsAny(text, exhaustedMessages):
		return providers.ErrQuotaExceeded
	case slices.Contains(permanentCodes, code):
		return providers.ErrPermanent
	case slices.Contains(genericCodes, code) && containsAny(text, misconfiguredMessages):
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

func containsAny(text string, substrings []string) bool {
	return slices.ContainsFunc(substrings, func(s string) bool { return strings.Contains(text, s) })
}

// exhaustedMessages identify resource exhaustion regardless of the error code: libvirt reports
// QEMU's failures as internal errors and the kernel's as system errors.
var exhaustedMessages = []string{
	"no space left on device", "disk quota exceeded", "cannot allocate memory", "out of memory",
	"not enough free space", "insufficient free space", "insufficient free extents", "not enough memory",
	"too many open files", "resource temporarily unavailable: fork",
}

// permanentCodes cannot be fixed by retrying: access is denied, or the request is invalid, is
// unsupported or refers to something missing.
var permanentCodes = []libvirt.ErrorNumber{
	libvirt.ErrNoSupport, libvirt.ErrNoConnect, libvirt.ErrInvalidArg, libvirt.ErrOsType,
	libvirt.ErrXMLError, libvirt.ErrXMLDetail, libvirt.ErrXMLInvalidSchema, libvirt.ErrParseFailed,
	libvirt.ErrConfSyntax, libvirt.ErrConfigUnsupported, libvirt.ErrArgumentUnsupported,
	libvirt.ErrOperationUnsupported, libvirt.ErrCPUIncompatible, libvirt.ErrNoSecurityModel,
	libvirt.ErrOperationDenied, libvirt.ErrAccessDenied,
	libvirt.ErrAuthFailed, libvirt.ErrAuthCancelled, libvirt.ErrAuthUnavailable,
	libvirt.ErrNoStoragePool, libvirt.ErrNoNetwork, libvirt.ErrInvalidMac, libvirt.ErrNoInterface,
	libvirt.ErrNoNwfilter, libvirt.ErrNoSecret, libvirt.ErrNoNodeDevice,
}

// genericCodes cover many conditions, so the message decides the class.
var genericCodes = []libvirt.ErrorNumber{
	libvirt.ErrInternalError, libvirt.ErrSystemError, libvirt.ErrOperationFailed, libvirt.ErrRPC,
}

// misconfiguredMessages make a generic code permanent. "Permission denied" and missing disks are
// deliberately absent: a fix on the host or the next Create resolves them.
var misconfiguredMessages = []string{
	"authentication required", "authentication failed", // the socket requires SASL
	"cannot check qemu binary", "cannot find qemu binary", // no emulator
	"could not access kvm kernel module", "kvm is not supported", "failed to initialize kvm",
	"inaccessible backing store", // the base image is missing
	"no such device",             // the bridge is missing
	"cannot get interface mtu", "unable to add bridge", "failed to find a suitable",
	"with uuid", // another domain has this name or UUID
	"unsupported machine type", "does not support machine type",
}
