// Package proxylist reads a list of upstream proxies in the formats that vendors export.
// No error or log line quotes the file, because any part of a malformed line may be a password.
package proxylist

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/crypto/argon2"

	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

// Bans are stored by ID, so these values must not change.
const (
	idBytes     = 8
	idMemoryKiB = 128 // far below the cost for password storage, since a list may have 10,000 logins
)

// maxSOCKSLogin is the limit of RFC 1929 for the user and for the password.
const maxSOCKSLogin = 255

const (
	schemeHTTP  = "http"
	schemeHTTPS = "https"
	schemeSOCKS = "socks5"
)

var errScheme = errors.New("the scheme is not supported; use http, https or socks5")

// Entry is one upstream proxy.
type Entry struct {
	ID             string // static-<hex>; depends only on Scheme, Addr, User and Password
	Scheme         string // http, https or socks5
	Addr           string // host:port
	User, Password string
	Region         string
	Labels         *Labels // nil without label columns
}

// String returns the ID, so that printing an entry does not reveal its login.
func (e Entry) String() string { return e.ID }

// LogValue implements slog.LogValuer.
func (e Entry) LogValue() slog.Value { return slog.StringValue(e.ID) }

func (e Entry) equal(other Entry) bool {
	return e.identity() == other.identity() && e.Labels.equal(other.Labels) // the other fields follow from these
}

// identity holds the fields that make entries distinct.
type identity struct{ scheme, addr, user, password string }

func (e Entry) identity() identity { return identity{e.Scheme, e.Addr, e.User, e.Password} }

// id derives an entry's ID. Clients see IDs and gateways share no key, so the password goes through
// a memory-hard hash, salted with the address and the user.
func (i identity) id() string {
	salt := sha256.Sum256([]byte(i.scheme + "\x00" + i.addr + "\x00" + i.user))
	sum := salt[:idBytes]
	if i.password != "" {
		sum = argon2.IDKey([]byte(i.password), salt[:], 1, idMemoryKiB, 1, idBytes)
	}
	return "static-" + hex.EncodeToString(sum)
}

func (e Entry) validateLogin() error {
	switch {
	case strings.ContainsFunc(e.User+e.Password, unicode.IsControl):
		return errors.New("the login contains a control character; remove it")
	case e.Scheme == schemeSOCKS && max(len(e.User), len(e.Password)) > maxSOCKSLogin:
		return fmt.Errorf("the user or password is too long; SOCKS5 allows %d bytes", maxSOCKSLogin)
	case e.Scheme != schemeSOCKS && strings.Contains(e.User, ":"):
		return errors.New("the user contains a colon, which HTTP Basic authentication cannot send")
	}
	return nil
}

// checkLoginText rejects text from which the bytes of a login cannot be known. It runs before
// percent-decoding, because an escape states its byte.
func checkLoginText(text string) error {
	switch {
	case strings.Contains(text, "\x00"):
		return errors.New("the line is UTF-16, but the file starts as UTF-8; save all of it as UTF-8")
	case strings.ContainsRune(text, utf8.RuneError): // also matches invalid UTF-8
		return errors.New("the line is not valid UTF-8, so its login is uncertain; save the file as UTF-8, " +
			"or write the proxy as a URL with escapes such as %E4")
	case strings.ContainsFunc(text, isInvisible):
		return errors.New("the line contains an invisible character; type it again")
	case strings.Contains(text, "://"):
		return errors.New("the line contains a second URL; put one proxy on each line, " +
			"and a change-IP link last, in square brackets")
	}
	return nil
}

func parseScheme(text string) (string, error) {
	switch strings.ToLower(text) {
	case schemeHTTP:
		return schemeHTTP, nil
	case schemeHTTPS:
		return schemeHTTPS, nil
	case schemeSOCKS, "socks5h":
		return schemeSOCKS, nil
	}
	return "", errScheme
}

func parseAddress(host, port string) (target.Target, error) {
	address, err := target.Parse(host+":"+port, 0)
	if err != nil {
		return target.Target{}, err
	}
	// In a list, 1234 is a user or password and 192.0.2 is a typo, though inet_aton accepts both.
	if ip, _ := netip.ParseAddr(address.Host); ip.Is4() && address.Host != host {
		return target.Target{}, errors.New("the IPv4 address is invalid; use four numbers without leading zeros")
	}
	return address, nil
}
