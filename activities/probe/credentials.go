package probe

import (
	"encoding/base64"
	"log/slog"

	"github.com/egressfleet/egressfleet/activities/secrets"
)

const redacted = "[redacted]"

// Credentials holds a proxy's user name and password. They are redacted when printed, logged or
// serialised. The zero value means no authentication.
type Credentials struct{ user, password string }

// ParseCredentials parses "user:password", ignoring trailing newlines. Errors never include the
// input.
func ParseCredentials(text string) (Credentials, error) {
	user, password, err := secrets.ParseLogin(text)
	return Credentials{user: user, password: password}, err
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
