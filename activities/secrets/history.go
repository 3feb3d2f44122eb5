package secrets

import (
	"encoding/hex"
	"os"
	"path/filepath"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
)

// An instance requires the login that it was created with, until a rollout replaces it. After an edit of the secret,
// only the history still has that login. Without it, the next process could use none of the older instances.

const (
	historyDirMode  = 0o700
	historyFileMode = 0o600
)

// HistoryIn returns the HistoryDir of a process whose state is in stateDir, which may be empty.
func HistoryIn(stateDir string) string {
	if stateDir == "" {
		return ""
	}
	return filepath.Join(stateDir, "logins")
}

// LoginOf returns the login of an instance that was created when ref had the given digest. known is false if neither
// the history nor the secret has that version, and the login is then the secret's. Errors are of type *Error.
func (s *Store) LoginOf(installation string, ref v1.SecretRef, digest string) (_ providers.Login, known bool, _ error) {
	login, current, err := s.InstanceLogin(installation, ref)
	if err == nil && current == digest {
		return login, true, nil
	}
	if earlier, found := s.recall(digest); found {
		return earlier, true, nil
	}
	return login, false, err
}

// keep stores a login that the history lacks. After a failure, the next read tries again.
func (s *Store) keep(h hashedLogin) {
	if _, found := s.recall(h.digest); found || s.HistoryDir == "" {
		return
	}
	if err := os.MkdirAll(s.HistoryDir, historyDirMode); err == nil {
		text := h.login.User + ":" + h.login.Password
		_ = atomicfile.Write(filepath.Join(s.HistoryDir, h.digest), []byte(text), historyFileMode)
	}
}

// recall checks the digest before it uses it as a name, because it comes from the marks of an instance.
func (s *Store) recall(digest string) (login providers.Login, found bool) {
	if sum, err := hex.DecodeString(digest); err != nil || len(sum) != digestBytes || s.HistoryDir == "" {
		return login, false
	}
	text, err := limitfile.Read(filepath.Join(s.HistoryDir, digest), maxSecretBytes)
	if err == nil {
		login.User, login.Password, err = ParseLogin(string(text))
	}
	return login, err == nil
}
