package statedir

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRecord_PriceIsNotAnotherBackend(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "providers.yaml")
	var r Record
	for _, block := range []string{"null", "{currency: USD, address: 1}", "{currency: USD, address: 2}"} {
		text := "providers: [{name: a, type: local, local: {dir: x}, price: " + block + "}]"
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		rejected, err := r.Add(path, "")
		require.NoError(t, err)
		require.NoError(t, rejected)
		require.Len(t, r.Files, 1, block)
	}
}
