// Package secrets reads the secrets that specs refer to, from a directory or the environment.
package secrets

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/providers"
)

// maxSecretBytes matches the size limit of a Kubernetes Secret.
const maxSecretBytes = 1 << 20

// Store reads secrets. It is safe for concurrent use, and its errors never include content.
type Store struct {
	// Dir optionally holds secrets as <name>/<key>.
	Dir string
	// Getenv optionally reads the variables named by Variable.
	Getenv func(string) string
	// HistoryDir optionally keeps each login that has been read, for the instances that still require it.
	HistoryDir string

	variableOwners sync.Map // by environment variable, the first reference to use it

	mu      sync.Mutex             // also serialises hashing, which bounds its memory
	digests map[string]hashedLogin // by salt, the latest login
}

// Error is a problem with a secret. The caller adds the spec field that refers to it.
type Error struct {
	Ref v1.SecretRef
	// Class is ErrTransient if mounting or rewriting a file may fix the problem.
	Class providers.Class
	Err   error
}

// Error names the secret and the problem.
func (e *Error) Error() string {
	return fmt.Sprintf("%q, key %q: %v", secretDir(e.Ref), e.Ref.Key, e.Err)
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Variable returns the environment variable that may hold a secret.
//
// A secret in namespace shop has the suffix _in_SHOP. The rest is upper case, so it cannot
// collide with a shared secret or one in another namespace.
func Variable(ref v1.SecretRef) string {
	underscores := strings.NewReplacer("-", "_", ".", "_")
	variable := strings.ToUpper(ref.Name + "_" + ref.Key)
	if ref.Namespace != "" {
		variable += "_in_" + strings.ToUpper(ref.Namespace)
	}
	return v1.SecretVariablePrefix + underscores.Replace(variable)
}

// secretDir returns a secret's directory below secretsDir. No secret's name contains @,
// so a shared reference cannot reach a namespace's directory.
func secretDir(ref v1.SecretRef) string {
	if ref.Namespace == "" {
		return ref.Name
	}
	return "@" + ref.Namespace + "/" + ref.Name
}

// Path returns the file that would hold a secret, whether or not it exists.
func (s *Store) Path(ref v1.SecretRef) string { return filepath.Join(s.Dir, secretDir(ref), ref.Key) }

// Read returns a secret's content, or an *Error. A secret in both the directory and the
// environment is an error, because the copies could differ unnoticed.
func (s *Store) Read(ref v1.SecretRef) ([]byte, error) {
	content, class, err := s.read(ref)
	if err != nil {
		return nil, &Error{Ref: ref, Class: class, Err: err}
	}
	return content, nil
}

// read returns a secret's content, or an error and its class.
func (s *Store) read(ref v1.SecretRef) ([]byte, providers.Class, error) {
	content, err := s.file(ref)
	text, variable := s.env(ref)
	switch {
	case err == nil && text != "":
		return nil, providers.ErrPermanent,
			fmt.Errorf("it is in secretsDir and in the variable %s; remove one of them", variable)
	case limitfile.IsTooLarge(err), errors.Is(err, errInvalidRef):
		return nil, providers.ErrPermanent, err
	case err == nil:
		return content, "", nil
	case errors.Is(err, errNoDirectory) && text == "":
		return nil, providers.ErrPermanent,
			fmt.Errorf("%w, and the variable %s is not set", err, variable)
	case errors.Is(err, fs.ErrNotExist) && text == "":
		return nil, providers.ErrTransient,
			fmt.Errorf("it is not in secretsDir (%w), and the variable %s is not set", stripPath(err), variable)
	case !errors.Is(err, errNoDirectory) && !errors.Is(err, fs.ErrNotExist):
		return nil, providers.ErrTransient, stripPath(err) // exists, but is unreadable
	}
	if other := s.claimVariable(variable, ref); other != ref {
		return nil, providers.ErrPermanent, fmt.Errorf(
			"the variable %s is already used by secretRef %q, key %q; "+
				"rename one of them, or move it to secretsDir", variable, other.Name, other.Key)
	}
	return []byte(text), "", nil
}

var (
	errNoDirectory = errors.New("this process has no secretsDir configured")
	errInvalidRef  = errors.New("invalid reference")
)

func (s *Store) file(ref v1.SecretRef) ([]byte, error) {
	if err := ref.Validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalidRef, err)
	}
	if s.Dir == "" {
		return nil, errNoDirectory
	}
	// Validate rejects path traversal, and OpenInRoot rejects symlinks that leave the directory.
	file, err := os.OpenInRoot(s.Dir, filepath.Join(secretDir(ref), ref.Key))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return limitfile.ReadAll(file, "its file", maxSecretBytes)
}

// env returns the value and name of a secret's variable. Empty counts as unset.
func (s *Store) env(ref v1.SecretRef) (text, variable string) {
	variable = Variable(ref)
	if s.Getenv != nil {
		text = s.Getenv(variable)
	}
	return text, variable
}

// claimVariable returns the first reference that used a variable in this process. a-b/c and
// a/b.c map to the same variable, and one must not receive the other's content.
func (s *Store) claimVariable(variable string, ref v1.SecretRef) v1.SecretRef {
	first, _ := s.variableOwners.LoadOrStore(variable, ref)
	owner, _ := first.(v1.SecretRef)
	return owner
}

// stripPath keeps the worker's file paths out of user-visible errors.
func stripPath(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}
