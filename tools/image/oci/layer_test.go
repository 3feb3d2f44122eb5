package oci_test

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/tools/image/oci"
)

func TestWriteLayer_KeepsModesAndDropsOwnersAndTimes(t *testing.T) {
	t.Parallel()
	dir, path := t.TempDir(), filepath.Join(t.TempDir(), "layer.tar")
	require.NoError(t, os.Mkdir(filepath.Join(dir, "tmp"), 0o700))
	require.NoError(t, os.Chmod(filepath.Join(dir, "tmp"), 0o777|fs.ModeSticky))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "program"), []byte("code"), 0o700))
	require.NoError(t, os.Symlink("/program", filepath.Join(dir, "link")))
	require.NoError(t, oci.WriteLayer(dir, path))

	text, err := os.ReadFile(path)
	require.NoError(t, err)
	layer := tar.NewReader(bytes.NewReader(text))
	var entries []string
	for {
		h, err := layer.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		require.NoError(t, err)
		require.Zero(t, h.Uid+h.Gid, h.Name)
		require.Equal(t, 2000, h.ModTime.UTC().Year(), h.Name)
		if h.Typeflag == tar.TypeSymlink {
			entries = append(entries, h.Name+" -> "+h.Linkname)
		} else {
			entries = append(entries, fmt.Sprintf("%s %o %d", h.Name, h.Mode, h.Size))
		}
	}
	require.Equal(t, []string{"link -> /program", "program 700 4", "tmp/ 1777 0"}, entries)
}
