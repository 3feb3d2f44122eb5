package cloudapi

import (
	"regexp"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

var tokenRE = regexp.MustCompile(`^[!-~]+$`)

type credentialError struct{ error }

func (e credentialError) Unwrap() error { return e.error }

// CheckTokenFile rejects a file that holds anything but a token. It accepts one that cannot be
// read, which may be mounted later.
func CheckTokenFile(path string) error {
	_, err := readToken(path)
	if class, _ := providerkit.ExplicitClass(err); class == providers.ErrPermanent {
		return err
	}
	return nil
}

func readToken(path string) (string, error) {
	content, err := limitfile.Read(path, limitfile.MaxToken)
	token := strings.TrimSpace(string(plaintext.Decode(content)))
	switch {
	case limitfile.IsTooLarge(err):
		return "", credentialError{providerkit.Permanentf("credentialsFile: %w", err)}
	case err != nil:
		return "", credentialError{providerkit.Transientf("credentialsFile: %w", err)}
	case !tokenRE.MatchString(token):
		return "", credentialError{providerkit.Permanentf("credentialsFile: %s must hold only an API token", path)}
	}
	return token, nil
}
