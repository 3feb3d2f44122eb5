package conn

import "fmt"

// Stage is the step at which a connection failed.
type Stage string

// Stages, in the order they occur.
const (
	StageFiles     Stage = "files"     // the key and known_hosts files
	StageDial      Stage = "dial"      // TCP
	StageHandshake Stage = "handshake" // SSH version and key exchange
	StageHostKey   Stage = "hostkey"
	StageAuth      Stage = "auth"
	StageForward   Stage = "forward" // the bridge to libvirt's socket
	StageLibvirt   Stage = "libvirt" // the libvirt handshake
	StageRPC       Stage = "rpc"     // a call on an established connection
)

// Reason is the cause of a connection failure.
type Reason string

// Failure reasons. Error.Permanent reports which ones need an administrator.
const (
	FileMissing        Reason = "FileMissing"        // the key or known_hosts file does not exist
	FileInvalid        Reason = "FileInvalid"        // the file is unreadable, malformed or too permissive
	Unreachable        Reason = "Unreachable"        // the TCP connection failed
	SSHHandshakeFailed Reason = "SSHHandshakeFailed" // the peer is not a compatible SSH server
	HostKeyUnknown     Reason = "HostKeyUnknown"     // known_hosts has no line for the address
	HostKeyMismatch    Reason = "HostKeyMismatch"    // the host's key differs or is revoked
	Unauthorized       Reason = "Unauthorized"       // sshd refuses the user or the key
	ForwardRefused     Reason = "ForwardRefused"     // sshd forbids the channel or command
	LibvirtUnreachable Reason = "LibvirtUnreachable" // libvirt is not listening on the socket
	Timeout            Reason = "Timeout"            // the stage timed out
	Canceled           Reason = "Canceled"           // the caller's context was cancelled
	ConnectionLost     Reason = "ConnectionLost"     // the connection closed during the call
	Overloaded         Reason = "Overloaded"         // too many abandoned calls are still running
	Closed             Reason = "Closed"             // the Host was closed
)

// Error is a connection failure. Errors from libvirt itself are not wrapped in it. The message
// never contains key material.
type Error struct {
	Host   string
	Stage  Stage
	Reason Reason
	Hint   string // suggested fix, if any
	Err    error
}

// Error formats the host, stage, reason, cause and hint.
func (e *Error) Error() string {
	text := fmt.Sprintf("host %s: %s: %s: %v", e.Host, e.Stage, e.Reason, e.Err)
	if e.Hint != "" {
		text += " (" + e.Hint + ")"
	}
	return text
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Permanent reports whether the failure will persist until an administrator fixes it.
func (e *Error) Permanent() bool {
	switch e.Reason {
	case FileInvalid, HostKeyUnknown, HostKeyMismatch, Unauthorized, ForwardRefused:
		return true
	default:
		return false
	}
}
