package providers

import "log/slog"

const redacted = "[redacted]"

// Login is a proxy's user name and password. It is redacted when printed, logged or serialised.
// The zero value means no authentication.
type Login struct{ User, Password string }

// IsZero reports whether l is empty.
func (l Login) IsZero() bool { return l == Login{} }

// String returns a placeholder.
func (Login) String() string { return redacted }

// GoString returns a placeholder for %#v.
func (Login) GoString() string { return redacted }

// LogValue returns a placeholder for slog.
func (Login) LogValue() slog.Value { return slog.StringValue(redacted) }

// MarshalJSON returns an empty object, so that an encoded CreateRequest can still be decoded.
func (Login) MarshalJSON() ([]byte, error) { return []byte("{}"), nil }
