package folder

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/egressfleet/egressfleet/internal/base/shellquote"
)

// This file decides what a user may be told to chown. They will paste that command, and nothing undoes it.
//
// It is offered only for what root has left of the fleet's files, in a place that is this user's. Root loses no access
// by it, whereas another user, such as a service's, may have a fleet running on those files. Settings can name any
// path, and a folder may be a home, so only the state and the secrets count as the fleet's directories.

// ChownCommand returns the command that takes back a file which root has left in a fleet folder of this user, or "".
func ChownCommand(path string) string {
	path, err := resolve(path)
	if err != nil {
		return ""
	}
	needs := Needs{Folder: enclosing(filepath.Dir(path))}
	if target := needs.chownTarget(path); target == path && !mayBeDir(path) {
		return chownCommand(target)
	}
	return ""
}

// chownTarget returns what to chown so that obstacle becomes usable, or "" if that could do harm. The result is
// absolute and has no links, because "chown -R" follows none.
func (n Needs) chownTarget(obstacle string) string {
	info, err := os.Stat(obstacle)
	if err != nil || statOf(info).Uid != 0 {
		return ""
	}
	path, err := resolve(obstacle)
	if err != nil {
		return ""
	}

	// A closed directory may hide more files of root, so the state is taken back as a whole.
	if state := n.ownStateDir(); isWithin(path, state) {
		return state
	}

	folder := n.ownFolder()
	if info.IsDir() {
		if folder != "" && isWithin(path, filepath.Join(folder, secretsDir)) {
			return path
		}
		return ""
	}
	if statOf(info).Nlink > 1 { // its other name may be anywhere
		return ""
	}
	isStateElsewhere := n.isState(obstacle) && !isLink(obstacle) && isMine(filepath.Dir(obstacle))
	if isWithin(path, folder) || isStateElsewhere {
		return path
	}
	return ""
}

// ownFolder returns the real path of the folder, or "" unless it is this user's.
func (n Needs) ownFolder() string {
	if !isMine(n.Folder) {
		return ""
	}
	path, _ := resolve(n.Folder)
	return path
}

// ownStateDir returns the real path of the state directory, or "" unless that or its parent is this user's. A link may
// lead to a directory that holds more than the state.
func (n Needs) ownStateDir() string {
	if n.StateDir == "" || isLink(n.StateDir) {
		return ""
	}
	if !isMine(n.StateDir) && !isMine(filepath.Dir(n.StateDir)) {
		return ""
	}
	path, _ := resolve(n.StateDir)
	return path
}

func chownCommand(paths ...string) string {
	words := []string{"sudo", "chown"}
	if slices.ContainsFunc(paths, mayBeDir) {
		words = append(words, "-R")
	}
	words = append(words, fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid()))
	return shellquote.Join(append(words, paths...)...)
}

// resolve is RealPath for a working directory whose parents may be closed to this user, as after "sudo -u".
func resolve(path string) (string, error) {
	path, err := filepath.EvalSymlinks(path)
	if err != nil || filepath.IsAbs(path) {
		return path, err
	}
	here, err := syscall.Getwd() // os.Getwd prefers $PWD, which may have links
	if err != nil {
		return "", err
	}
	return filepath.Join(here, path), nil
}

// isWithin reports whether an absolute path is dir or lies below it. Nothing is within "".
func isWithin(path, dir string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

func isMine(path string) bool {
	info, err := os.Stat(path)
	return err == nil && int(statOf(info).Uid) == os.Geteuid()
}

// mayBeDir is also true if a closed parent hides what path is.
func mayBeDir(path string) bool {
	info, err := os.Stat(path)
	return err != nil || info.IsDir()
}
