package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestClassify_SeparatesCleanFromNotChecked(t *testing.T) {
	t.Parallel()
	const notChecked = "NOT CHECKED: govulncheck failed"
	for name, tt := range map[string]struct {
		code   int
		output string
		exit   int
		want   string
	}{
		"clean":      {0, "No vulnerabilities found.\n", exitClean, "no known vulnerabilities"},
		"vulnerable": {3, "Vulnerability #1: GO-2026-0001\n", exitFound, "vulnerabilities were found"},
		"database unreachable": {
			1, "govulncheck: fetching vulnerabilities: Get \"https://vuln.go.dev/index/modules.json.gz\": dial tcp: " +
				"lookup vuln.go.dev on 192.0.2.1:53: no such host\n", exitNotChecked, "NOT CHECKED: the database",
		},
		"compile error":       {1, "govulncheck: loading packages: errors\n", exitNotChecked, notChecked},
		"govulncheck missing": {1, "fork/exec bin/govulncheck: no such file\n", exitNotChecked, notChecked},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			exit, verdict := classify(tt.code, tt.output)
			require.Equal(t, tt.exit, exit)
			require.Contains(t, verdict, "vulncheck: ")
			require.Contains(t, verdict, tt.want)
		})
	}
}
