package backup

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

// extract unpacks the backup in r into the empty directory dir, and returns when it was made.
func extract(ctx context.Context, r io.Reader, dir string) (made time.Time, _ error) {
	zipped, err := gzip.NewReader(r)
	if err != nil || !strings.HasPrefix(zipped.Comment, formatPrefix) {
		return made, errors.New(`it was not written by "egressfleet backup"`)
	}
	if zipped.Comment != format {
		return made, errors.New("it was written by a later release; restore it with that one")
	}
	root, err := os.OpenRoot(dir) // no name or link can lead out of a Root
	if err != nil {
		return made, err
	}
	defer root.Close()
	unzipped := interruptible{ctx, zipped}
	entries := tar.NewReader(unzipped)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			_, err = io.Copy(io.Discard, unzipped) // verifies the checksum, and stores nothing
			return zipped.ModTime, describeDamage(err)
		}
		if err == nil {
			err = extractEntry(root, header, entries)
		}
		if err != nil {
			return made, describeDamage(err)
		}
	}
}

// describeDamage tells the errors of the archive from those of the disk to which it is extracted.
func describeDamage(err error) error {
	if _, isDisk := errors.AsType[*fs.PathError](err); err == nil || isDisk {
		return err
	}
	return fmt.Errorf("it is damaged or incomplete (%w); use another backup", err)
}

func extractEntry(root *os.Root, header *tar.Header, content io.Reader) error {
	name := path.Clean(header.Name)
	if err := root.MkdirAll(path.Dir(name), statedir.DirMode); err != nil {
		return err
	}
	isState := strings.HasPrefix(name+"/", folder.StateDir+"/")
	switch {
	case header.Typeflag == tar.TypeDir:
		return root.MkdirAll(name, statedir.DirMode)
	case header.Typeflag == tar.TypeSymlink && !isState: // Restore opens the state's files
		return root.Symlink(header.Linkname, name)
	case header.Typeflag == tar.TypeReg:
		mode := header.FileInfo().Mode()&ownerOnly | statedir.FileMode
		f, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
		if err != nil {
			return err
		}
		return fill(f, content)
	default:
		return fmt.Errorf("%q has an unexpected type", name)
	}
}
