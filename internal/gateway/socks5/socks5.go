// Package socks5 implements both sides of the SOCKS5 CONNECT handshake (RFC 1928) with password
// authentication (RFC 1929). It never reads past the handshake. The caller sets deadlines.
package socks5

import (
	"errors"
	"fmt"
)

// Version is the first byte that a SOCKS5 client sends.
const Version = 5

const (
	methodAnonymous    = 0
	methodPassword     = 2
	methodUnacceptable = 0xff

	authVersion   = 1
	authSucceeded = 0
	authFailed    = 1

	commandConnect = 1
)

// ErrAuth means that the login was refused or that the peers share no authentication method.
var ErrAuth = errors.New("socks5: authentication failed")

// Reply is the server's response to a request.
type Reply byte

// The replies of RFC 1928, section 6.
const (
	Succeeded Reply = iota
	GeneralFailure
	NotAllowed
	NetworkUnreachable
	HostUnreachable
	ConnectionRefused
	TTLExpired
	CommandNotSupported
	AddressTypeNotSupported
)

var replyText = [...]string{
	Succeeded:               "succeeded",
	GeneralFailure:          "general server failure",
	NotAllowed:              "connection not allowed by ruleset",
	NetworkUnreachable:      "network unreachable",
	HostUnreachable:         "host unreachable",
	ConnectionRefused:       "connection refused",
	TTLExpired:              "TTL expired",
	CommandNotSupported:     "command not supported",
	AddressTypeNotSupported: "address type not supported",
}

func (r Reply) Error() string {
	if int(r) < len(replyText) {
		return "socks5: " + replyText[r]
	}
	return fmt.Sprintf("socks5: unknown reply %d", byte(r))
}
