package folder

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

// IdentityKeyFile is the default name of the key that signs requests.
const IdentityKeyFile = "identity.key"

// WrittenKey describes the file that WriteIdentityKey wrote. Paths are absolute.
type WrittenKey struct {
	Key        string
	Folder     string // the fleet folder that contains it; empty if there is none
	IgnoreFile string // set if a rule for the key was added to it
}

// specialInIgnoreFile matches what git would not take as part of a name.
var specialInIgnoreFile = regexp.MustCompile(`[\\*?\[!# ]`)

// WriteIdentityKey writes a new file at path, or IdentityKeyFile in it if it is a directory. In a fleet folder or below
// one, it first makes sure that git ignores the file.
func WriteIdentityKey(path string, keyPEM []byte) (WrittenKey, error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		path = filepath.Join(path, IdentityKeyFile)
	}
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return WrittenKey{}, err
	}
	dir, err := RealPath(filepath.Dir(path))
	if err != nil {
		return WrittenKey{}, err
	}
	name := filepath.Base(path)
	w := WrittenKey{Key: filepath.Join(dir, name), Folder: enclosing(dir)}
	if _, err := os.Lstat(w.Key); err == nil {
		return w, fmt.Errorf("%s exists and is never overwritten; name another file, such as identity-2.key", w.Key)
	}
	if w.Folder != "" {
		w.IgnoreFile, err = ignore(w.Folder, specialInIgnoreFile.ReplaceAllString(name, `\$0`))
		if err != nil {
			return w, fmt.Errorf("cannot keep the key out of git: %w; add the line %s to that file", err, name)
		}
	}
	return w, writeNew(w.Key, string(keyPEM), fileMode)
}
