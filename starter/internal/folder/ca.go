package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// The files of the gateway's CA.
const (
	CACertificateFile = "ca.crt"
	CAKeyFile         = "ca.key"
)

// publicMode is for a file that clients need, which may run as other users.
const publicMode = 0o644

// WrittenCA describes the files that WriteCA wrote. Paths are absolute.
type WrittenCA struct {
	Certificate, Key string
	Folder           string // the fleet folder that contains them; empty if there is none
	IgnoreFile       string // set if a rule for the key was added to it
}

// WriteCA writes both files of a CA into dir, which it creates if needed, or neither. In a fleet
// folder or below one, it first makes sure that git ignores the key.
func WriteCA(dir string, certificatePEM, keyPEM []byte) (WrittenCA, error) {
	if err := os.MkdirAll(dir, dirMode); err != nil {
		return WrittenCA{}, err
	}
	dir, err := realPath(dir)
	if err != nil {
		return WrittenCA{}, err
	}
	w := WrittenCA{
		Certificate: filepath.Join(dir, CACertificateFile), Key: filepath.Join(dir, CAKeyFile), Folder: enclosing(dir),
	}
	for _, path := range []string{w.Key, w.Certificate} {
		if _, err := os.Lstat(path); err == nil {
			return w, fmt.Errorf("%s exists and is never overwritten; choose another directory, or move it away", path)
		}
	}
	if w.Folder != "" {
		if w.IgnoreFile, err = ignore(w.Folder, CAKeyFile); err != nil {
			return w, fmt.Errorf("cannot keep the key out of git: %w; add the line %s to that file", err, CAKeyFile)
		}
	}
	if err := writeNew(w.Key, string(keyPEM), fileMode); err != nil {
		return w, err
	}
	if err := writeNew(w.Certificate, string(certificatePEM), publicMode); err != nil {
		return w, errors.Join(err, os.Remove(w.Key))
	}
	return w, nil
}

// realPath resolves links, so that a path's parents are those that git sees.
func realPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// enclosing returns the nearest fleet folder at or above an absolute directory, or "".
func enclosing(dir string) string {
	for ; ; dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, SettingsFile)); err == nil {
			return dir
		}
		if dir == filepath.Dir(dir) {
			return ""
		}
	}
}

// ignore adds a pattern to dir's ignore file and returns its path, or "" if the pattern was there.
func ignore(dir, pattern string) (changed string, err error) {
	const maxBytes = 1 << 20
	path := filepath.Join(dir, ignoreFile)
	text, err := limitfile.Read(path, maxBytes)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	lines := strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
	if slices.Contains(lines, pattern) {
		return "", nil
	}
	if lines[len(lines)-1] != "" { // the last line has no end
		pattern = "\n" + pattern
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, fileMode) //nolint:gosec // the user names the folder
	if err != nil {
		return "", err
	}
	_, err = f.WriteString(pattern + "\n")
	return path, errors.Join(err, f.Close())
}
