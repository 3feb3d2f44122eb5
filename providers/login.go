package providers

import (
	"fmt"
	"log/slog"
	"strings"
)

const redacted = "[redacted]"

// The limits of a bcrypt htpasswd file, which the kubernetes provider uses.
const (
	maxUserBytes     = 255
	maxPasswordBytes = 72
)

// Login is a proxy's user name and password. It is redacted when printed, logged or serialised.
// The zero value means no authentication.
type Login struct{ User, Password string }

// IsZero reports whether l is empty.
func (l Login) IsZero() bool { return l == Login{} }

// Validate returns an error unless every provider can store l. The error omits the values.
func (l Login) Validate() error {
	switch {
	case l.IsZero():
		return nil
	case l.User == "", len(l.User) > maxUserBytes,
		strings.ContainsAny(l.User[:1], "# \t"), strings.ContainsAny(l.User, ":\r\n\x00"):
		return fmt.Errorf("the user name is invalid; use 1 to %d bytes without a colon or line break, "+
			"not starting with # or white space", maxUserBytes)
	case l.Password == "", len(l.Password) > maxPasswordBytes:
		return fmt.Errorf("the password is empty or too long; use 1 to %d bytes", maxPasswordBytes)
	}
	return nil
}

// String returns a placeholder.
func (Login) String() string { return redacted }

// GoString returns a placeholder for %#v.
func (Login) GoString() string { return redacted }

// LogValue returns a placeholder for slog.
func (Login) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalJSON returns an empty object, so that an encoded CreateRequest can still be decoded.
func (Login) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }
