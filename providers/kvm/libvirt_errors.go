package kvm

import (
	"errors"
	"regexp"
	"strconv"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// libvirt reuses error codes, so some predicates also match the message. For example, code 55
// covers a domain that is already running, one that is not running, and an inactive pool.

// errorCode returns the code and lower-cased message of err if it is a libvirt.Error.
func errorCode(err error) (libvirt.ErrorNumber, string, bool) {
	libvirtErr, ok := errors.AsType[libvirt.Error](err)
	return libvirt.ErrorNumber(libvirtErr.Code), strings.ToLower(libvirtErr.Message), ok //nolint:gosec // small numbers
}

func hasCode(err error, code libvirt.ErrorNumber, substrings ...string) bool {
	got, text, ok := errorCode(err)
	if !ok || got != code {
		return false
	}
	for _, s := range substrings {
		if !strings.Contains(text, s) {
			return false
		}
	}
	return true
}

// isNoDomain matches the only error that proves a domain does not exist.
func isNoDomain(err error) bool { return hasCode(err, libvirt.ErrNoDomain) }

func isNoVolume(err error) bool { return hasCode(err, libvirt.ErrNoStorageVol) }

func isAlreadyRunning(err error) bool {
	return hasCode(err, libvirt.ErrOperationInvalid, "domain is already running")
}

func isNotRunning(err error) bool {
	return hasCode(err, libvirt.ErrOperationInvalid, "domain is not running")
}

// isNameTaken reports whether a define failed because the name is in use.
func isNameTaken(err error) bool {
	return hasCode(err, libvirt.ErrOperationFailed, "already", "with uuid") || hasCode(err, libvirt.ErrDomExist)
}

// isVolumeExists reports whether creating a volume failed because its name or path is in use.
func isVolumeExists(err error) bool {
	return hasCode(err, libvirt.ErrStorageVolExist) || hasCode(err, libvirt.ErrOperationInvalid, "already exists")
}

var unsupportedFlagsPattern = regexp.MustCompile(`unsupported flags \((0x[0-9a-f]+)\)`)

// unknownFlags extracts the flags from an older libvirt's "unsupported flags" error.
func unknownFlags(err error) (uint64, bool) {
	code, text, ok := errorCode(err)
	match := unsupportedFlagsPattern.FindStringSubmatch(text)
	if !ok || code != libvirt.ErrInvalidArg || match == nil {
		return 0, false
	}
	flags, err := strconv.ParseUint(match[1], 0, 32)
	return flags, err == nil && flags != 0
}

// isUnsupported reports whether the libvirt version or driver lacks the RPC.
func isUnsupported(err error) bool {
	return errors.Is(err, libvirt.ErrUnsupported) || hasCode(err, libvirt.ErrNoSupport)
}

// isLibvirtError reports whether err is a response from libvirt.
func isLibvirtError(err error) bool {
	_, _, ok := errorCode(err)
	return ok || errors.Is(err, libvirt.ErrUnsupported)
}

// isConnFailure reports whether err is a transport failure, as opposed to a response from
// libvirt or an error in processing one.
func isConnFailure(err error) bool {
	_, classified := providerkit.ExplicitClass(err)
	return err != nil && !classified && !isLibvirtError(err)
}
