package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// interruptible is a reader that fails once ctx has ended. A folder may hold a crawl's output of many gigabytes.
type interruptible struct {
	ctx context.Context //nolint:containedctx // Read takes none
	r   io.Reader
}

func (i interruptible) Read(p []byte) (int, error) {
	if err := i.ctx.Err(); err != nil {
		return 0, err
	}
	return i.r.Read(p)
}

// isBackup reports whether the file at path starts like a backup of any format.
func isBackup(path string) bool {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() { // opening a pipe would block
		return false
	}
	f, err := os.Open(path) //nolint:gosec // the user's own file
	if err != nil {
		return false
	}
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	return err == nil && strings.HasPrefix(zipped.Comment, formatPrefix)
}

// mayHaveDatabase is false only if the whole backup at path can be read, and has no database.
func mayHaveDatabase(ctx context.Context, path string) bool {
	f, err := os.Open(path) //nolint:gosec // the user's own file
	if err != nil {
		return true
	}
	defer f.Close()
	zipped, err := gzip.NewReader(f)
	if err != nil {
		return true
	}
	for entries := tar.NewReader(interruptible{ctx, zipped}); ; {
		header, err := entries.Next()
		if err != nil {
			return !errors.Is(err, io.EOF)
		}
		if header.Name == filepath.Join(folder.StateDir, statedir.DatabaseFile) {
			return true
		}
	}
}

// eachFile calls visit with the name of each regular file that matches pattern, or is in a directory that does. Hidden
// ones are still being written.
func eachFile(state *statedir.Dir, pattern string, visit func(name string) error) error {
	matches, err := state.Find(pattern)
	if err != nil {
		return err
	}
	for _, match := range matches {
		err := fs.WalkDir(os.DirFS(state.Root()), match, func(name string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case isHidden(entry.Name()):
				return skip(entry)
			case entry.Type().IsRegular():
				return visit(name)
			default:
				return nil
			}
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sameContent reports whether two paths are equal files, or equal symbolic links.
func sameContent(ctx context.Context, a, b string) bool {
	targetA, errA := os.Readlink(a)
	targetB, errB := os.Readlink(b)
	if errA == nil || errB == nil {
		return targetA == targetB
	}
	digestA, errA := digest(ctx, a)
	digestB, errB := digest(ctx, b)
	return errA == nil && errB == nil && bytes.Equal(digestA, digestB)
}

func digest(ctx context.Context, path string) ([]byte, error) {
	f, err := os.Open(path) //nolint:gosec // the user's own file
	if err != nil {
		return nil, err
	}
	defer f.Close()
	hash := sha256.New()
	_, err = io.Copy(hash, interruptible{ctx, f})
	return hash.Sum(nil), err
}

// copyEntry copies a file or a symbolic link. A rename would not do, because the state directory, in which a backup is
// unpacked, may be on another file system.
func copyEntry(ctx context.Context, from, to string) error {
	if target, err := os.Readlink(from); err == nil {
		return os.Symlink(target, to)
	}
	source, err := os.Open(from) //nolint:gosec // the user's own file
	if err != nil {
		return err
	}
	defer source.Close()
	info, err := source.Stat()
	if err != nil {
		return err
	}
	return writeWhole(to, interruptible{ctx, source}, info.Mode())
}

// writeWhole gives a file its name only once it is complete. One that was cut short would be kept by the next restore.
func writeWhole(path string, content io.Reader, mode fs.FileMode) error {
	scratch, err := newScratch(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer scratch.remove()

	f, err := os.OpenFile(scratch.file("unfinished"), os.O_WRONLY|os.O_CREATE|os.O_EXCL, statedir.FileMode)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Chmod(mode), fill(f, content)); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// fill writes content to the disk, and closes f. After an error it does not wait for the disk, which can take long.
func fill(f *os.File, content io.Reader) error {
	_, err := io.Copy(f, content)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}
