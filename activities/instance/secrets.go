package instance

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/providers"
)

// maxSecretBytes matches the size limit of a Kubernetes Secret.
const maxSecretBytes = 1 << 20

// SecretVariable returns the environment variable that may hold a secret, such as
// EGRESSFLEET_SECRET_INIT_USER_DATA for key user-data of secret init. A variable cannot hold NUL
// bytes or, on Linux, more than 128 KiB.
//
// A secret in namespace shop has the suffix _in_SHOP. The rest is upper case, so it cannot
// collide with a shared secret or one in another namespace.
func SecretVariable(ref v1.SecretRef) string {
	underscores := strings.NewReplacer("-", "_", ".", "_")
	variable := strings.ToUpper(ref.Name + "_" + ref.Key)
	if ref.Namespace != "" {
		variable += "_in_" + strings.ToUpper(ref.Namespace)
	}
	return config.EnvSecretPrefix + underscores.Replace(variable)
}

// secretDir returns a secret's directory below secretsDir. No secret's name contains @,
// so a shared reference cannot reach a namespace's directory.
func secretDir(ref v1.SecretRef) string {
	if ref.Namespace == "" {
		return ref.Name
	}
	return "@" + ref.Namespace + "/" + ref.Name
}

// ReadSecret reads a secret from a's directory or environment. A secret in both is an error,
// because the copies could differ unnoticed.
//
// It must not be a method: exported methods become activities, whose results are stored in
// history.
func ReadSecret(a *Activities, ref v1.SecretRef) ([]byte, error) {
	content, _, err := a.readSecret(ref)
	if err != nil {
		return nil, secretError(ref, err)
	}
	return content, nil
}

// readSecret returns a secret's content, or an error and its class.
func (a *Activities) readSecret(ref v1.SecretRef) ([]byte, providers.Class, error) {
	content, err := a.secretFile(ref)
	text, variable := a.secretEnv(ref)
	switch {
	case err == nil && text != "":
		return nil, providers.ErrPermanent,
			fmt.Errorf("it is in secretsDir and in the variable %s; remove one of them", variable)
	case errors.Is(err, errTooLarge), errors.Is(err, errInvalidRef):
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
	if other := a.claimVariable(variable, ref); other != ref {
		return nil, providers.ErrPermanent, fmt.Errorf(
			"the variable %s is already used by secretRef %q, key %q; "+
				"rename one of them, or move it to secretsDir", variable, other.Name, other.Key)
	}
	return []byte(text), "", nil
}

var (
	errNoDirectory = errors.New("this worker has no secretsDir configured")
	errTooLarge    = errors.New("it is too large")
	errInvalidRef  = errors.New("invalid reference")
)

func (a *Activities) secretFile(ref v1.SecretRef) ([]byte, error) {
	if err := ref.Validate(); err != nil {
		return nil, fmt.Errorf("%w: %w", errInvalidRef, err)
	}
	if a.SecretsDir == "" {
		return nil, errNoDirectory
	}
	// Validate rejects path traversal, and OpenInRoot rejects symlinks that leave the directory.
	file, err := os.OpenInRoot(a.SecretsDir, filepath.Join(secretDir(ref), ref.Key))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	info, err := file.Stat()
	if err == nil && info.Size() > maxSecretBytes {
		return nil, fmt.Errorf("%w: %d bytes exceeds the limit of %d", errTooLarge, info.Size(), maxSecretBytes)
	}
	content, readErr := io.ReadAll(io.LimitReader(file, maxSecretBytes))
	return content, errors.Join(err, readErr)
}

// secretEnv returns the value and name of a secret's variable. Empty counts as unset.
func (a *Activities) secretEnv(ref v1.SecretRef) (text, variable string) {
	variable = SecretVariable(ref)
	if a.Getenv != nil {
		text = a.Getenv(variable)
	}
	return text, variable
}

// claimVariable returns the first reference that used a variable in this process. a-b/c and
// a/b.c map to the same variable, and one must not receive the other's content.
func (a *Activities) claimVariable(variable string, ref v1.SecretRef) v1.SecretRef {
	first, _ := a.variableOwners.LoadOrStore(variable, ref)
	owner, _ := first.(v1.SecretRef)
	return owner
}

// secretError names the secret in err. The caller adds the spec field that refers to it.
func secretError(ref v1.SecretRef, err error) error {
	return fmt.Errorf("%q, key %q: %w", secretDir(ref), ref.Key, err)
}

// stripPath keeps the worker's file paths out of user-visible errors.
func stripPath(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}
