package guides_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

func TestProviderGuide_QuotesToyProvider(t *testing.T) {
	t.Parallel()
	quoted := 0
	for _, block := range manual.Blocks(read(t, "docs/internals/adding-a-provider.md")) {
		if block.File != "" {
			quoted++
			require.Contains(t, read(t, "testsuite", "toy", block.File), block.Code, block.File)
		}
	}
	require.NotZero(t, quoted, "no code block names a file")
}
