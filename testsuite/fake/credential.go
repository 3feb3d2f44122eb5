package fake

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
)

// Credential returns the current credential. It is called for every backend call, so rotation
// needs no restart.
type Credential func(context.Context) (string, error)

var (
	errUnreadable = errors.New("the credential file holds no line that begins with " + tokenKey)
	errUnset      = errors.New("the credential variable is not set")
)

// tokenKey is the required prefix of a credential file.
const tokenKey = "token: "

// WithCredential reads the credential from c, as with a workload identity.
func WithCredential(c Credential) Option { return func(p *Provider) { p.credential = c } }

// WithCredentialFile reads the credential from a file of the form "token: VALUE". A missing file
// is Transient and a malformed one is Permanent.
func WithCredentialFile(path string) Option {
	return WithCredential(func(context.Context) (string, error) {
		content, err := os.ReadFile(path) //nolint:gosec // the test chooses the path
		if err != nil {
			return "", fmt.Errorf("credential file: %w", err)
		}
		token, ok := strings.CutPrefix(string(content), tokenKey)
		if !ok {
			return "", fmt.Errorf("%s: %w", path, errUnreadable)
		}
		return strings.TrimSpace(token), nil
	})
}

// WithEnviron reads the credential from the named variable, using lookup.
func WithEnviron(name string, lookup func(string) (string, bool)) Option {
	return WithCredential(func(context.Context) (string, error) {
		token, ok := lookup(name)
		if !ok {
			return "", fmt.Errorf("%s: %w", name, errUnset)
		}
		return token, nil
	})
}

// currentToken is the default Credential. It always returns the accepted token.
func (p *Provider) currentToken(context.Context) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.token, nil
}
