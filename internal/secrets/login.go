package secrets

import (
	"errors"
	"fmt"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// The limits of a bcrypt htpasswd file, which the kubernetes provider uses.
const (
	maxUserBytes     = 255
	maxPasswordBytes = 72
)

// Login reads a secret that holds user:password. Its errors are of type *Error.
func (s *Store) Login(ref v1.SecretRef) (user, password string, err error) {
	content, err := s.Read(ref)
	if err != nil {
		return "", "", err
	}
	user, password, err = ParseLogin(string(content))
	if err != nil { // transient, because the file may be half written
		return "", "", &Error{Ref: ref, Class: providers.ErrTransient, Err: err}
	}
	return user, password, nil
}

// ParseLogin splits user:password at the first colon, ignoring trailing newlines. Errors never
// include the input.
func ParseLogin(text string) (user, password string, err error) {
	user, password, found := strings.Cut(strings.TrimRight(text, "\r\n"), ":")
	if !found || user == "" {
		return "", "", errors.New("the proxy's credentials are not in the form user:password")
	}
	if strings.ContainsAny(user+password, "\r\n\x00") {
		return "", "", errors.New("the proxy's credentials contain a control character")
	}
	return user, password, nil
}

// checkInstanceLogin rejects a parsed login that a provider might refuse. A provider sees the login
// only on create, after the working instance has been deleted. Errors omit the values.
func checkInstanceLogin(user, password string) error {
	switch {
	case password == "":
		return errors.New("the password is empty; use the form user:password")
	case len(password) > maxPasswordBytes:
		return fmt.Errorf("the password is too long; use 1 to %d bytes", maxPasswordBytes)
	case len(user) > maxUserBytes, strings.IndexAny(user, "# \t") == 0:
		return fmt.Errorf("the user name is invalid; use 1 to %d bytes, not starting with # or white space", maxUserBytes)
	}
	return nil
}
