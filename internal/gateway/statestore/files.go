package statestore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

const (
	// format is the version of the files. Adding a field does not change it.
	format       = 1
	maxFileBytes = 256 << 20

	lateSuffix    = ".late"
	damagedSuffix = ".damaged"
)

type file[T any] struct {
	Format int `json:"format"`
	State  T   `json:"state"`
}

var errDamaged = errors.New("it is not a whole state file")

// MainFile returns the path of the file of a part.
func MainFile(dir, name string) string { return filepath.Join(dir, name+".json") }

// DamagedFile returns the path to which a part's unreadable file is moved.
func DamagedFile(dir, name string) string { return MainFile(dir, name) + damagedSuffix }

// NewLateFile returns a path for a part's next late file.
func NewLateFile(dir, name string) string {
	return filepath.Join(dir, fmt.Sprintf("%s.%d-%d%s", name, time.Now().UnixNano(), os.Getpid(), lateSuffix))
}

// LateFiles returns the paths of a part's late files, oldest first.
func LateFiles(dir, name string) (paths []string) {
	entries, _ := os.ReadDir(dir) // the next save reports a lost directory
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), name+".") && strings.HasSuffix(e.Name(), lateSuffix) {
			paths = append(paths, filepath.Join(dir, e.Name()))
		}
	}
	return paths
}

// Encode returns the text of a file with that state.
func Encode[T any](state T) ([]byte, error) { return json.Marshal(file[T]{format, state}) }

// ReadFile returns the state in a file, if accept finds it valid.
func ReadFile[T any](path string, accept func(T) (valid bool)) (state T, err error) {
	text, err := limitfile.Read(path, maxFileBytes)
	if err != nil {
		return state, err
	}
	var f file[T]
	err = json.Unmarshal(text, &f) // its error may quote the file
	if f.Format > format {
		return state, fmt.Errorf("it has format %d of a newer release, and this one reads format %d", f.Format, format)
	}
	if err != nil || f.Format != format {
		return state, errDamaged
	}
	if valid := accept(f.State); !valid {
		return state, errDamaged
	}
	return f.State, nil
}

// HasText reports whether a file can be read and has exactly that text.
func HasText(path string, text []byte) bool {
	current, err := limitfile.Read(path, maxFileBytes)
	return err == nil && bytes.Equal(current, text)
}
