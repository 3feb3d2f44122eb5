package oci

import (
	"archive/tar"
	"errors"
	"io"
	"io/fs"
	"os"
	"time"
)

// timestamp replaces every time in an image, so that a build can be repeated. The release archives use the same.
var timestamp = time.Date(2000, time.January, 1, 0, 0, 0, 0, time.UTC)

// WriteLayer writes the contents of dir to path as a layer. It keeps names, modes and symbolic links.
// Every file belongs to root and has the same time.
func WriteLayer(dir, path string) (err error) {
	out, err := os.Create(path) //nolint:gosec // chosen by the caller
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	layer := tar.NewWriter(out)
	files := os.DirFS(dir)
	err = fs.WalkDir(files, ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." {
			return err
		}
		return addFile(layer, files, name)
	})
	return errors.Join(err, layer.Close())
}

func addFile(layer *tar.Writer, files fs.FS, name string) (err error) {
	info, err := fs.Lstat(files, name)
	if err != nil {
		return err
	}
	header := &tar.Header{Name: name, Mode: int64(info.Mode().Perm()), ModTime: timestamp}
	if info.Mode()&fs.ModeSticky != 0 {
		header.Mode |= 0o1000
	}
	switch {
	case info.IsDir():
		header.Typeflag = tar.TypeDir
		header.Name += "/"
		return layer.WriteHeader(header)
	case info.Mode()&fs.ModeSymlink != 0:
		header.Typeflag = tar.TypeSymlink
		if header.Linkname, err = fs.ReadLink(files, name); err != nil {
			return err
		}
		return layer.WriteHeader(header)
	}
	file, err := files.Open(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	header.Size = info.Size()
	if err := layer.WriteHeader(header); err != nil {
		return err
	}
	_, err = io.Copy(layer, file)
	return err
}
