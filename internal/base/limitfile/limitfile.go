// Package limitfile reads whole files of a limited size, so that a wrong path or a runaway file
// cannot exhaust the memory.
package limitfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

// Limits that several packages share.
const (
	MaxToken = 64 << 10 // one token or API key
	MaxPEM   = 4 << 20  // a private key, a certificate chain or a bundle of roots
)

// TooLargeError reports a file that exceeds its limit.
type TooLargeError struct {
	Name  string
	Limit int64 // bytes
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("%s is larger than the limit of %s; check the path, or shorten the file", e.Name, Size(e.Limit))
}

// IsTooLarge reports whether err wraps a *TooLargeError.
func IsTooLarge(err error) bool {
	_, ok := errors.AsType[*TooLargeError](err)
	return ok
}

// Read is os.ReadFile for a file of at most limit bytes. A larger file, pipe or device yields
// a *TooLargeError.
func Read(path string, limit int64) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // the caller chooses the path
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return ReadAll(f, path, limit)
}

// ReadAll is Read for an open file or another reader, which errors call name. It consumes at most
// limit+1 bytes.
func ReadAll(r io.Reader, name string, limit int64) ([]byte, error) {
	var buf bytes.Buffer
	if f, ok := r.(*os.File); ok {
		// The size is only a hint: the file may grow, and files under /proc report 0.
		if info, err := f.Stat(); err == nil && info.Mode().IsRegular() {
			if info.Size() > limit {
				return nil, &TooLargeError{Name: name, Limit: limit}
			}
			buf.Grow(int(info.Size()) + bytes.MinRead)
		}
	}
	n, err := buf.ReadFrom(io.LimitReader(r, limit+1))
	if err != nil {
		return nil, err
	}
	if n > limit {
		return nil, &TooLargeError{Name: name, Limit: limit}
	}
	return buf.Bytes(), nil
}

// Size formats a limit in the largest unit that divides it, as in "64 KiB".
func Size(limit int64) string {
	switch {
	case limit >= 1<<20 && limit%(1<<20) == 0:
		return fmt.Sprintf("%d MiB", limit>>20)
	case limit >= 1<<10 && limit%(1<<10) == 0:
		return fmt.Sprintf("%d KiB", limit>>10)
	default:
		return fmt.Sprintf("%d bytes", limit)
	}
}
