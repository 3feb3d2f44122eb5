package probe

import (
	"encoding/base64"
	"errors"
	"log/slog"
	"strings"
)

const redacted = "[redacted]"

// Credentials holds a proxy's user name and password. They are redacted when printed, logged or
// serialised. The zero value means no authentication.
type Credentials struct{ user, password string }

// ParseCredentials parses "user:password", ignoring trailing newlines. Errors never include the
// input.
func ParseCredentials(text string) (Credentials, error) {
	user, password, found := strings.Cut(strings.TrimRight(text, "\r\n"), ":")
	if !found || user == "" {
		return Credentials{}, errors.New("the proxy's credentials are not in the form user:password")
	}
	if strings.ContainsAny(user+password, "\r\n\x00") {
		return Credentials{}, errors.New("the proxy's credentials contain a control character")
	}
	return Credentials{user: user, password: password}, nil
}

// IsZero reports whether c is empty.
func (c Credentials) IsZero() bool { return c == Credentials{} }

// header returns the Proxy-Authorization line, or "" if c is empty.
func (c Credentials) header() string {
	if c.IsZero() {
		return ""
	}
	return "Proxy-Authorization: Basic " + base64.StdEncoding.EncodeToString([]byte(c.user+":"+c.password)) + "\r\n"
}

// String returns a placeholder.
func (c Credentials) String() string { return redacted }

// GoString returns a placeholder for %#v.
func (c Credentials) GoString() string { return redacted }

// LogValue returns a placeholder for slog.
func (c Credentials) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalText returns a placeholder for JSON and YAML.
func (c Credentials) MarshalText() ([]byte, error) { return []byte(redacted), nil }
