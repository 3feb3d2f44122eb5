package access_test

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestFile_ErrLastsUntilTheFileIsCorrected(t *testing.T) {
	t.Parallel()
	valid := oneToken("scopes: [read]")
	f := newFixture(t, valid)
	errLater := func() error {
		f.now = f.now.Add(time.Second)
		return f.Err()
	}
	require.NoError(t, errLater())

	f.write(oneToken("scopes: [hunter2]"))
	require.ErrorContains(t, errLater(), f.path)
	require.ErrorContains(t, errLater(), "scopes", "the same text is still invalid")
	require.NotContains(t, errLater().Error(), "hunter2")
	f.write(valid)
	require.NoError(t, errLater())

	require.NoError(t, os.Remove(f.path))
	require.NoError(t, errLater(), "an editor may be about to put the file back")
	require.ErrorIs(t, errLater(), os.ErrNotExist)
	f.write(valid)
	require.NoError(t, errLater())
}
