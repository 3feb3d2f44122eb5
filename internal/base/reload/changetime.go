package reload

import (
	"os"
	"path/filepath"
	"slices"
	"time"
)

// changeTime returns when files have changed that differ between two reads.
//
// Reads can follow requests, so the first to see an edit may come hours after it, and must not serve a revoked token
// once more. Only the modification time tells that. It can be wrong, as on a file server with another clock, but the
// change must lie between the reads.
func changeTime(paths []string, previousRead, now time.Time) time.Time {
	changedAt := previousRead
	for _, path := range withEntries(paths) {
		info, err := os.Stat(path)
		if err != nil || info.ModTime().After(now) {
			return now
		}
		if info.ModTime().After(changedAt) {
			changedAt = info.ModTime()
		}
	}
	// Deriving the result from now keeps its monotonic reading, so that setting the clock back delays no edit.
	return now.Add(-now.Sub(changedAt))
}

// withEntries returns paths, and the entries of the directories among them.
func withEntries(paths []string) []string {
	found := slices.Clone(paths)
	for _, path := range paths {
		entries, _ := os.ReadDir(path) // fails for a file
		for _, entry := range entries {
			found = append(found, filepath.Join(path, entry.Name()))
		}
	}
	return found
}

// IsSameVersion reports whether two results of os.Stat show the same file without a change. b may be nil.
func IsSameVersion(a, b os.FileInfo) bool {
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}
