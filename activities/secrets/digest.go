package secrets

import (
	"encoding/hex"
	"path"

	"golang.org/x/crypto/argon2"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// The Argon2id parameters. Digests are stored, so changing these or the salt would replace every
// instance that has a login.
const (
	argonPasses    = 2
	argonMemoryKiB = 19 << 10
	argonThreads   = 1
	digestBytes    = 8
)

type hashedLogin struct {
	login  providers.Login
	digest string
}

// InstanceLogin reads the login that an instance must require, and returns a digest that changes
// with it. Anyone who can read a proxy sees the digest, so it is a salted password hash. Every
// worker of an installation computes the same one. Errors are of type *Error.
func (s *Store) InstanceLogin(installation string, ref v1.SecretRef) (_ providers.Login, digest string, _ error) {
	user, password, err := s.Login(ref)
	if err != nil {
		return providers.Login{}, "", err
	}
	login := providers.Login{User: user, Password: password}
	// A provider sees the login only on create, after the working instance has been deleted.
	if err := login.Validate(); err != nil {
		return providers.Login{}, "", &Error{Ref: ref, Class: providers.ErrTransient, Err: err}
	}
	return login, s.digest(login, path.Join("egressfleet", installation, secretDir(ref), ref.Key)), nil
}

// digest caches its result, because a health round needs it once per proxy.
func (s *Store) digest(login providers.Login, salt string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests == nil {
		s.digests = map[string]hashedLogin{}
	}
	if s.digests[salt].login != login {
		text := []byte(login.User + ":" + login.Password)
		sum := argon2.IDKey(text, []byte(salt), argonPasses, argonMemoryKiB, argonThreads, digestBytes)
		s.digests[salt] = hashedLogin{login: login, digest: hex.EncodeToString(sum)}
	}
	s.keep(s.digests[salt])
	return s.digests[salt].digest
}
