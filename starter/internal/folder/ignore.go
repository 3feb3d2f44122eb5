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

const gitDir = ".git"

// ignoreSecrets makes git ignore the secrets and the state of the folder dir. Call it before writing any.
func ignoreSecrets(dir string) (File, error) {
	f := File{Path: IgnoreFile, Purpose: "keeps the secrets and the state out of git"}
	if path := filepath.Join(dir, IgnoreFile); !isAbsent(path) {
		if isLink(path) {
			return f, fmt.Errorf("%s is a link, which git does not read; replace it with a file", IgnoreFile)
		}
		f.Purpose = "yours, which now also " + f.Purpose
	}
	for _, pattern := range []string{"/secrets/", "/" + StateDir + "/", "/" + TokenFile} {
		if _, err := ignore(dir, pattern); err != nil {
			return f, fmt.Errorf("cannot keep the secrets out of git: %w", err)
		}
	}
	for _, name := range []string{"secrets", StateDir} {
		if err := ignoreTarget(filepath.Join(dir, name)); err != nil {
			return f, fmt.Errorf("cannot keep the target of the link %s out of git: %w", name, err)
		}
	}
	return f, nil
}

// ignoreTarget does nothing unless path is a link. git sees the files behind one only under their real names.
func ignoreTarget(path string) error {
	if !isLink(path) {
		return nil
	}
	target, err := RealPath(path)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w; create that directory, or remove the link", err)
	}
	if err != nil {
		return err
	}
	_, err = KeepOutOfRepository(target)
	return err
}

func isLink(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode()&fs.ModeSymlink != 0
}

// KeepOutOfGit adds the file at path, which need not exist yet, to the ignore file of the fleet folder that it is in.
// It returns the path of that ignore file if it has changed it.
func KeepOutOfGit(path string) (changed string, _ error) { return ignoreBelow(path, SettingsFile) }

// KeepOutOfRepository is like KeepOutOfGit, but also covers a file that is in a repository and outside the folder.
func KeepOutOfRepository(path string) (changed string, _ error) {
	return ignoreBelow(path, SettingsFile, gitDir)
}

// IsInRepository reports whether an absolute directory is in a working tree of git.
func IsInRepository(dir string) bool { return nearestWith(dir, gitDir) != "" }

// ignoreBelow adds path to the ignore file of the nearest directory that has one of the markers.
func ignoreBelow(path string, markers ...string) (changed string, _ error) {
	dir, err := RealPath(filepath.Dir(path))
	if err != nil {
		return "", err
	}
	top := nearestWith(dir, markers...)
	if top == "" {
		return "", nil
	}
	name, err := filepath.Rel(top, filepath.Join(dir, filepath.Base(path)))
	if err != nil {
		return "", err
	}
	literal := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", `\ `, "\n", "?")
	return ignore(top, "/"+literal.Replace(name))
}

// RealPath resolves links, so that a path's parents are those that git sees.
func RealPath(path string) (string, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(path)
}

// enclosing returns the nearest fleet folder at or above an absolute directory, or "".
func enclosing(dir string) string { return nearestWith(dir, SettingsFile) }

func nearestWith(dir string, markers ...string) string {
	for ; ; dir = filepath.Dir(dir) {
		for _, marker := range markers {
			if _, err := os.Stat(filepath.Join(dir, marker)); err == nil {
				return dir
			}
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
	if isInForce(lines, pattern) {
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

// isInForce reports whether the lines of an ignore file have a pattern, and no later exception that could undo it.
func isInForce(lines []string, pattern string) bool {
	for _, line := range slices.Backward(lines) {
		if line == pattern {
			return true
		}
		if strings.HasPrefix(line, "!") {
			return false
		}
	}
	return false
}
