package backup

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// This file keeps what a restore writes out of git. A restore can be killed at any step, so each rule is in place
// before the files that it covers.

// ignoreNewState gives a state directory that is missing or empty an ignore file of its own. A restore uses that
// directory before it has read the folder's rules from the backup.
func ignoreNewState() error {
	if err := os.MkdirAll(folder.StateDir, statedir.DirMode); err != nil {
		return err
	}
	entries, err := os.ReadDir(folder.StateDir)
	if err != nil {
		return err
	}
	inUse := slices.ContainsFunc(entries, func(entry fs.DirEntry) bool { return entry.Name() != folder.IgnoreFile })
	if inUse {
		return nil
	}
	return os.WriteFile(filepath.Join(folder.StateDir, folder.IgnoreFile), []byte(ignoreAll), statedir.FileMode)
}

// addIgnoreRules puts the rules of the backup's directory savedDir in force in the folder's directory dir.
//
// If dir has an ignore file, that may be a new repository's, or older than a key in the backup. It gets the rules that
// it lacks. They go above its own, which therefore still have the last word.
func (r *restore) addIgnoreRules(ctx context.Context, savedDir, dir string) error {
	source := filepath.Join(savedDir, folder.IgnoreFile)
	if info, err := os.Lstat(source); err != nil || !info.Mode().IsRegular() { // git reads no link
		return nil
	}

	name := filepath.Join(dir, folder.IgnoreFile)
	info, err := os.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		r.Added = append(r.Added, name)
		return copyEntry(ctx, source, name)
	}
	if err != nil || !info.Mode().IsRegular() {
		return err
	}

	saved, savedErr := os.ReadFile(source) //nolint:gosec // the user's own file
	own, ownErr := os.ReadFile(name)       //nolint:gosec // the user's own file
	if err := errors.Join(savedErr, ownErr); err != nil {
		return err
	}
	ownRules := ignoreRules(own)
	missing := slices.DeleteFunc(ignoreRules(saved), func(rule string) bool { return slices.Contains(ownRules, rule) })
	if len(missing) == 0 {
		return nil
	}
	merged := strings.Join(missing, "\n") + "\n" + string(own)
	return writeWhole(name, strings.NewReader(merged), info.Mode())
}

// ignoreRules returns the lines of an ignore file that are neither empty nor comments.
func ignoreRules(text []byte) (rules []string) {
	for line := range strings.Lines(string(text)) {
		line = strings.TrimRight(line, "\r\n")
		if line != "" && !strings.HasPrefix(line, "#") {
			rules = append(rules, line)
		}
	}
	return rules
}
