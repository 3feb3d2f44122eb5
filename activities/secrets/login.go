package secrets

import (
	"bytes"
	"errors"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
)

// Login reads a secret that holds user:password. Its errors are of type *Error.
func (s *Store) Login(ref v1.SecretRef) (user, password string, err error) {
	content, err := s.Read(ref)
	if err != nil {
		return "", "", err
	}
	user, password, err = decodeLogin(content)
	if err != nil { // transient, because the file may be half written
		return "", "", &Error{Ref: ref, Class: providers.ErrTransient, Err: err}
	}
	return user, password, nil
}

// decodeLogin is ParseLogin for a file that a person has saved. The history is not decoded, because an instance
// requires exactly the login that it was created with.
func decodeLogin(file []byte) (user, password string, err error) {
	text := plaintext.Decode(file)
	replacement := []byte("\ufffd")
	if bytes.Count(text, replacement) > bytes.Count(file, replacement) {
		return "", "", errors.New("the proxy's credentials are not valid UTF-16; save them as UTF-8")
	}
	return ParseLogin(string(text))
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
