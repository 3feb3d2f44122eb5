package diagnosis_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/provider/diagnosis"
)

func TestNew_TruncatesTheMessage(t *testing.T) {
	t.Parallel()
	require.Equal(t,
		diagnosis.Finding{Subject: "quota", Result: diagnosis.Failed, Message: strings.Repeat("a", 2000) + "…", Fix: "wait"},
		diagnosis.New("quota", diagnosis.Failed, strings.Repeat("a", 1<<20), "wait"))
}
