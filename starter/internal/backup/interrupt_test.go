package backup_test

import (
	"context"
	"crypto/sha256"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/backup"
)

// largeFile is many times the buffer of io.Copy.
const largeFile = 4 << 20

// endingContext ends when isTime first returns true.
type endingContext struct {
	context.Context
	isTime   func() bool
	hasEnded bool
}

func (c *endingContext) Err() error {
	c.hasEnded = c.hasEnded || c.isTime()
	if c.hasEnded {
		return context.Canceled
	}
	return nil
}

// whileWriting returns a context that ends while a file that matches pattern has only a part of largeFile.
func whileWriting(t *testing.T, pattern string) context.Context {
	return &endingContext{Context: context.WithoutCancel(t.Context()), isTime: func() bool {
		matches, _ := filepath.Glob(pattern)
		if len(matches) == 0 {
			return false
		}
		info, err := os.Stat(matches[0])
		return err == nil && info.Size() > largeFile/4 && info.Size() < largeFile/2
	}}
}

// writeLargeFile adds a file that cannot be compressed.
func (f *fixture) writeLargeFile() string {
	content := make([]byte, largeFile)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	f.write("shop.jsonl", string(content))
	return string(content)
}

func TestWrite_StopsInsideALargeFile(t *testing.T) {
	f := newFixture(t)
	f.backUp()
	earlier := f.read(f.file)
	f.writeLargeFile()

	scratch := filepath.Join(filepath.Dir(f.file), ".egressfleet-scratch-*")
	_, err := backup.Write(whileWriting(t, scratch+"/backup"), f.file, localOnly())
	require.ErrorIs(t, err, context.Canceled)
	require.ErrorContains(t, err, "fleet.tar.gz was not written")
	require.Equal(t, earlier, f.read(f.file))
	left, _ := filepath.Glob(scratch)
	require.Empty(t, left)
}

func TestRestore_StopsInsideALargeFile(t *testing.T) {
	f := newFixture(t)
	content := f.writeLargeFile()
	f.backUp()

	for name, c := range map[string]struct{ writing, want string }{
		"unpacking": {"state/.egressfleet-scratch-*/folder/shop.jsonl", "nothing was restored"},
		"copying":   {".egressfleet-scratch-*/unfinished", "the restore is unfinished"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			_, err := backup.Restore(whileWriting(t, c.writing), f.file, localOnly())
			require.ErrorIs(t, err, context.Canceled)
			require.ErrorContains(t, err, c.want)
			require.NotContains(t, err.Error(), "damaged")
			require.NoFileExists(t, "shop.jsonl")
			require.Empty(t, scratchDirs(t))

			f.restore()
			require.Equal(t, sha256.Sum256([]byte(content)), sha256.Sum256([]byte(f.read("shop.jsonl"))))
			require.Equal(t, 1, f.rows(database))
		})
	}
}
