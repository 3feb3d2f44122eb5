package local

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
)

const saltSize = 16

// loginHash is a salt followed by the HMAC-SHA256 of "user:password". It is the content of the
// login file, so the password itself never leaves the worker. A nil hash allows every client.
type loginHash []byte

func hashLogin(salt, userPassword []byte) loginHash {
	mac := hmac.New(sha256.New, salt)
	mac.Write(userPassword)
	return mac.Sum(salt[:saltSize:saltSize])
}

// allows checks a Proxy-Authorization header in constant time.
func (h loginHash) allows(header string) bool {
	if h == nil {
		return true
	}
	scheme, encoded, _ := strings.Cut(header, " ")
	given, err := base64.StdEncoding.DecodeString(strings.TrimSpace(encoded))
	return err == nil && strings.EqualFold(scheme, "Basic") && hmac.Equal(h, hashLogin(h[:saltSize], given))
}

// writeLogin sets the login of the next process started in dir.
func writeLogin(dir string, login providers.Login) error {
	path := filepath.Join(dir, loginFile)
	if login.IsZero() {
		return os.RemoveAll(path)
	}
	salt := make([]byte, saltSize)
	_, _ = rand.Read(salt) // never fails
	return os.WriteFile(path, hashLogin(salt, []byte(login.User+":"+login.Password)), fileMode)
}

// hasLogin assumes a login when in doubt, so that an error never opens a proxy.
func hasLogin(dir string) bool {
	_, err := os.Lstat(filepath.Join(dir, loginFile))
	return !isNotExist(err)
}

func readLogin(dir string) (loginHash, error) {
	path := filepath.Join(dir, loginFile)
	data, err := limitfile.Read(path, saltSize+sha256.Size)
	if err != nil && !limitfile.IsTooLarge(err) {
		return nil, err
	}
	if len(data) != saltSize+sha256.Size {
		return nil, fmt.Errorf("%s is corrupt; replace the proxy", path)
	}
	return data, nil
}
