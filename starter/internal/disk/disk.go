// Package disk detects that a directory has no room for a fleet's database and logs. The processes
// that write there cannot report it, because their logs are on the same disk.
package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// MinFree is the free space in bytes below which a disk counts as full. It is twice the size that
// SQLite's write-ahead log reaches between checkpoints.
const MinFree = 8 << 20

// minInodes allows for the database, the logs and the records of one start.
const minInodes = 16

// FullError reports that the disk of a directory is full.
type FullError struct {
	Dir  string
	Left string // what is left, such as "12 KiB free"
}

func (e *FullError) Error() string {
	return fmt.Sprintf("the disk that holds %s is full (%s)", e.Dir, e.Left)
}

// Check returns a *FullError if the disk of dir is full. dir need not exist yet. A disk that cannot
// be measured passes.
func Check(dir string) error {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil
	}
	var stat syscall.Statfs_t
	for at := dir; ; at = filepath.Dir(at) {
		err := syscall.Statfs(at, &stat)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) || at == filepath.Dir(at) {
			return nil
		}
	}
	if left := shortage(stat, os.Geteuid() == 0); left != "" {
		return &FullError{Dir: dir, Left: left}
	}
	return nil
}

// shortage describes what a file system has too little of, or returns "". A total of zero means
// that it does not count that resource, as Btrfs does not count inodes.
func shortage(stat syscall.Statfs_t, root bool) string {
	blocks := stat.Bavail
	if root { // may also use the reserved blocks
		blocks = stat.Bfree
	}
	switch free := blocks * uint64(stat.Bsize); { //nolint:gosec // a block size is positive
	case stat.Blocks > 0 && free < MinFree:
		return fmt.Sprintf("%d KiB free", free>>10)
	case stat.Files > 0 && stat.Ffree < minInodes:
		return fmt.Sprintf("%d inodes free", stat.Ffree)
	default:
		return ""
	}
}
