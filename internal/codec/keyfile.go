package codec

import (
	"crypto/aes"
	"crypto/cipher"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/reload"
)

const (
	keyBytes = 32
	// encodedKeyLen is the length of a key in standard base64.
	encodedKeyLen    = 44
	worldPermissions = 0o007
)

var keyName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// keygenCommand is suggested in errors. With "set -C", the shell refuses to overwrite a key.
const keygenCommand = "(umask 077; set -C; openssl rand -base64 32 > FILE)"

// keys maps key IDs, which are file names, to ciphers.
type keys map[string]cipher.AEAD

// readKeys reads a key directory. It skips dotfiles, in which Kubernetes stores the versions of
// a mounted Secret. Errors never include file contents.
func readKeys(dir string) (reload.Texts, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("key directory: %w", err)
	}
	var ids []string
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), ".") {
			ids = append(ids, entry.Name())
		}
	}
	return readNamedKeys(dir, ids)
}

// readNamedKeys returns two texts for each key: its ID, and the content of its file.
func readNamedKeys(dir string, ids []string) (texts reload.Texts, _ error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("key directory: %w", err)
	}
	defer func() { _ = root.Close() }()
	for _, id := range ids {
		text, err := readKey(root, id)
		if err != nil {
			return nil, fmt.Errorf("key file %s: %w", filepath.Join(dir, id), err)
		}
		texts = append(texts, []byte(id), text)
	}
	return texts, nil
}

// parseKeys returns the keys that readNamedKeys has read, and at least one.
func parseKeys(dir string, texts reload.Texts) (keys, error) {
	found := keys{}
	for pair := range slices.Chunk(texts, 2) {
		id := string(pair[0])
		key, err := parseKey(strings.TrimSuffix(string(pair[1]), "\n"))
		if err != nil {
			return nil, fmt.Errorf("key file %s: %w", filepath.Join(dir, id), err)
		}
		found[id] = key
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("key directory %s contains no keys; restore those that the fleet has used, "+
			"or for a new fleet create one: %s", dir, keygenCommand)
	}
	return found, nil
}

func readKey(root *os.Root, name string) ([]byte, error) {
	if !keyName.MatchString(name) {
		return nil, errors.New("the name is not a valid key ID; use 1 to 63 letters, digits, '.', '_' and '-', " +
			"beginning with a letter or digit")
	}
	info, err := root.Stat(name) // stat first: opening a FIFO would block
	switch {
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular():
		return nil, errors.New("is not a file")
	case info.Mode().Perm()&worldPermissions != 0:
		return nil, fmt.Errorf("mode %04o allows access by all users; chmod 0600, or mount the Secret with defaultMode: 0440",
			info.Mode().Perm())
	}
	file, err := root.Open(name)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, encodedKeyLen+2))
}

// parseKey accepts only 32 bytes in standard base64. Guessing among encodings could mistake a
// damaged key for a different one.
func parseKey(text string) (cipher.AEAD, error) {
	raw, err := base64.StdEncoding.Strict().DecodeString(text)
	if err != nil || len(text) != encodedKeyLen || len(raw) != keyBytes {
		return nil, fmt.Errorf("does not hold %d bytes in standard base64, %d characters on one line; "+
			"if the fleet has used this key, restore it, because no other decrypts its data; "+
			"otherwise remove the file and create one: %s", keyBytes, encodedKeyLen, keygenCommand)
	}
	block, err := aes.NewCipher(raw)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
