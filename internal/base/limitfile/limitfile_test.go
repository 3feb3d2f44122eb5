package limitfile_test

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

func TestRead_AcceptsTheLimitAndRefusesOneByteMore(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte("12345"), 0o600))
	text, err := limitfile.Read(path, 5)
	require.NoError(t, err)
	assert.Equal(t, "12345", string(text))
	_, err = limitfile.Read(path, 4)
	assert.ErrorContains(t, err, path+" is larger than the limit of 4 bytes")
}

func TestRead_RefusesAnEndlessDevice(t *testing.T) {
	for limit, want := range map[int64]string{1 << 20: "1 MiB", 64 << 10: "64 KiB", 1500: "1500 bytes"} {
		_, err := limitfile.Read("/dev/zero", limit)
		assert.ErrorContains(t, err, "/dev/zero is larger than the limit of "+want)
	}
}

func TestRead_ReadsAPipe(t *testing.T) {
	r, w, err := os.Pipe()
	require.NoError(t, err)
	defer r.Close()
	go func() {
		_, _ = w.WriteString("12345")
		_ = w.Close()
	}()
	text, err := limitfile.Read(fmt.Sprintf("/dev/fd/%d", r.Fd()), 5)
	require.NoError(t, err)
	assert.Equal(t, "12345", string(text))
}

func TestRead_ReportsAMissingFileAndADirectory(t *testing.T) {
	dir := t.TempDir()
	_, err := limitfile.Read(filepath.Join(dir, "missing"), 5)
	assert.ErrorIs(t, err, fs.ErrNotExist)
	_, err = limitfile.Read(dir, 5)
	assert.ErrorContains(t, err, dir+": is a directory")
}
