// Package filetime writes files by a test's clock. A reload waits until a file has stopped changing, which it judges
// by the modification time, and the file system knows nothing of a simulated clock.
package filetime

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Write writes a private file in place, as if at a given time.
func Write(t testing.TB, path, text string, at time.Time) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	require.NoError(t, os.Chtimes(path, at, at))
}
