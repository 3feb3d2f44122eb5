package doctor_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestCheck_NamesTheLinesOfTheListThatAreSkipped(t *testing.T) {
	f := newFixture(t, "local")
	f.edit(folder.SettingsFile, "\ngateway:\n", "\ngateway:\n  upstreamsFile: list.csv\n")
	const valid = "host,port,user,password,notes\n127.0.0.1,1,ann,plum,\"two\nlines\"\n"
	f.write("list.csv", valid)
	f.requireFindings(providers.FindingWarning)

	f.write("list.csv", valid+"127.0.0.1,2,ann,plum,\"open\n127.0.0.1,70000,ann,plum,\n")
	f.requireFindings(providers.FindingWarning,
		"list.csv.*line 4 will be skipped: .*misplaced quote.*line 5 will be skipped: .*65535")
	require.NotContains(t, strings.Join(f.findings(f.check(), providers.FindingWarning), ""), "plum")

	f.write("list.csv", "ann:plum\n")
	f.requireFindings(providers.FindingFailed, "list.csv: no line is valid; line 1: ")
}
