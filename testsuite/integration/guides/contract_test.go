package guides_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

func TestContractPage_HasSectionOfEveryRow(t *testing.T) {
	t.Parallel()
	contract := read(t, "docs/reference/provider-contract.md")
	for _, row := range providertest.Rows() {
		require.True(t, hasSection(contract, row.Section), "row %s: there is no section %s", row.Name, row.Section)
	}
	require.False(t, hasSection(contract, "4.20"))
	require.False(t, hasSection(contract, "1.9"))
}

// hasSection reports whether a heading or a table row carries the section number.
func hasSection(contract, section string) bool {
	for _, form := range []string{"\n## %s. ", "\n### %s ", "\n| %s | "} {
		if strings.Contains(contract, fmt.Sprintf(form, section)) {
			return true
		}
	}
	return false
}

func TestContractPage_NumbersEveryAxis(t *testing.T) {
	t.Parallel()
	contract := read(t, "docs/reference/provider-contract.md")
	for i, axis := range (providers.Profile{}).Axes() {
		require.Contains(t, contract, fmt.Sprintf("\n| 4.%d | %s | ", i+1, axis.Name))
	}
}
