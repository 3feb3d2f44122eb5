package diagnosis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/diagnosis"
)

func TestNew_TruncatesTheMessage(t *testing.T) {
	t.Parallel()
	require.Equal(t,
		providers.Finding{
			Subject: "quota", Result: providers.FindingFailed, Message: strings.Repeat("a", 2000) + "…", Fix: "wait",
		},
		diagnosis.New("quota", providers.FindingFailed, strings.Repeat("a", 1<<20), "wait"))
}
