// Package proxylist reads a file of upstream proxies in the formats that vendors export.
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

var errScheme = errors.New("the scheme is not supported; use http, https or socks5")

// Entry is one upstream proxy.
type Entry struct {
	ID             string // static-<hex>; depends only on Scheme, Addr, User and Password
	Scheme         string // http, https or socks5
	Addr           string // host:port
	User, Password string
	Region         string
	Labels         map[string]string
}

// String returns the ID, so that printing an entry does not reveal its login.
func (e Entry) String() string { return e.ID }

// LogValue implements slog.LogValuer.
func (e Entry) LogValue() slog.Value { return slog.StringValue(e.ID) }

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
	case e.Scheme == "socks5" && max(len(e.User), len(e.Password)) > maxSOCKSLogin:
		return fmt.Errorf("the user or password is too long; SOCKS5 allows %d bytes", maxSOCKSLogin)
	case e.Scheme != "socks5" && strings.Contains(e.User, ":"):
		return errors.New("the user contains a colon, which HTTP Basic authentication cannot send")
	}
	return nil
}

func parseScheme(text string) (string, error) {
	switch scheme := strings.ToLower(text); scheme {
	case "http", "https", "socks5":
		return scheme, nil
	case "socks5h":
		return "socks5", nil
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
