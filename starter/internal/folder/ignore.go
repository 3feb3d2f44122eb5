package folder

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// KeepOutOfGit adds the file at path, which need not exist yet, to the ignore file of the fleet folder that it is in.
// It returns the path of that ignore file if it has changed it.
func KeepOutOfGit(path string) (changed string, _ error) {
	dir, err := realPath(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	fleet := enclosing(dir)
	if fleet == "" {
		return "", nil
	}
	name, err := filepath.Rel(fleet, filepath.Join(dir, filepath.Base(path)))
	if err != nil {
		return "", err
	}
	literal := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `, "\n", "?")
	return ignore(fleet, "/"+literal.Replace(name))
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
	path := filepath.Join(dir, IgnoreFile)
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
