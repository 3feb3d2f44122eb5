package folder

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
	dir, err := RealPath(dir)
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
