// Package tokens creates API tokens, and lists and edits the entries of a tokens file.
package tokens

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/atomicfile"
	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

const (
	tokenBytes   = 32
	maxFileBytes = 4 << 20 // as in package access
)

// Entry describes a token. The zero value of a restriction allows everything.
type Entry struct {
	Name       string         `json:"name"`
	Scopes     []access.Scope `json:"scopes"`
	Namespaces []string       `json:"namespaces,omitempty"`
	Labels     string         `json:"labels,omitempty"` // label selector
	Sites      []string       `json:"sites,omitempty"`
	// SharedSecrets lists NAME/KEY pairs. Nil allows all, and an empty list none.
	SharedSecrets     []string `json:"sharedSecrets,omitzero"`
	RequestsPerSecond float64  `json:"requestsPerSecond,omitempty"` // 0 for the default
}

// Hash returns the value of a token's sha256 key.
func Hash(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// Generate returns a random token.
func Generate() string {
	random := make([]byte, tokenBytes)
	_, _ = rand.Read(random) // never fails
	return hex.EncodeToString(random)
}

// Create generates a token and adds its hash to the tokens file at path, which it creates if
// needed. The token is hexadecimal, so a URL needs no escaping. After an error the file is unchanged.
func Create(path string, e Entry) (token string, err error) {
	if path, err = followLinks(path); err != nil {
		return "", err
	}
	unlock, err := lock(path)
	if err != nil {
		return "", err
	}
	defer unlock()

	text, err := limitfile.Read(path, maxFileBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	file := parse(text)
	if err := checkExisting(path, file, e.Name); err != nil {
		return "", err
	}
	token = Generate()
	if text, err = file.add(e, Hash(token)); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	err = replace(path, text, func(draft string) error { return checkDraft(draft, path, token) })
	if err != nil {
		return "", fmt.Errorf("cannot add the token %q: %w", e.Name, err)
	}
	_ = atomicfile.SyncDir(filepath.Dir(path)) // not every file system can sync a directory
	return token, nil
}

// checkExisting refuses an invalid file, because an edit could hide its fault.
func checkExisting(path string, file *file, name string) error {
	if file.empty() {
		return nil
	}
	existing, err := access.Open(path, nil, nil)
	if err != nil {
		return err
	}
	if existing.Named(name) != nil {
		return fmt.Errorf("%s already has a token named %q; choose another name, or delete that token first", path, name)
	}
	return nil
}

func checkDraft(draft, path, token string) error {
	edited, err := access.Open(draft, nil, nil)
	if err != nil {
		return errors.New(strings.ReplaceAll(strings.TrimPrefix(err.Error(), "api.tokensFile: "), draft, path))
	}
	if edited.Find(token) == nil {
		return fmt.Errorf("%s: cannot edit this layout; write tokens as a list with one - for each entry", path)
	}
	return nil
}

// followLinks returns the file that path leads to, even if it does not exist yet, so that
// replacing it keeps the links.
func followLinks(path string) (string, error) {
	const maxLinks = 40
	for range maxLinks {
		dir, name := filepath.Split(path)
		dir, err := filepath.EvalSymlinks(dir + ".")
		if err != nil {
			return "", err
		}
		path = filepath.Join(dir, name)
		target, err := os.Readlink(path)
		if err != nil {
			return path, nil // not a link
		}
		if path = target; !filepath.IsAbs(target) {
			path = dir + string(filepath.Separator) + target
		}
	}
	return "", fmt.Errorf("%s: too many levels of symbolic links", path)
}
