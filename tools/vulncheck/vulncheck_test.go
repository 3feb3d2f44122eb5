package main

import (
	"fmt"
	"io"
	"os"
	"strings"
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

// installGovulncheck changes to a new directory whose bin/govulncheck runs script.
func installGovulncheck(t *testing.T, script string) {
	t.Helper()
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir("bin", 0o700))
	require.NoError(t, os.WriteFile("bin/govulncheck", []byte("#!/bin/sh\n"+script), 0o700))
}

func TestRun_ScansEveryModuleWithTheGivenFlags(t *testing.T) {
	t.Setenv("CGO_ENABLED", "1")
	installGovulncheck(t, `echo "cgo=$CGO_ENABLED $*"; exit 3`)

	var out strings.Builder
	run(t.Context(), []string{"-db", "file:///copy"}, &out, io.Discard)

	require.Contains(t, out.String(), "cgo=0 -C . -test=false -tags= -db file:///copy ./...\n")
	require.Contains(t, out.String(), "cgo=0 -C tools/temporal -test=false -tags=disable_grpc_modules "+
		"-db file:///copy github.com/temporalio/cli/cmd/temporal\n")
}

func TestRun_IsCleanOnlyIfEveryScanIs(t *testing.T) {
	for name, tt := range map[string]struct{ ours, temporal, want int }{
		"both clean":           {0, 0, exitClean},
		"found in ours":        {govulncheckFound, 0, exitFound},
		"found in Temporal":    {0, govulncheckFound, exitFound},
		"ours not scanned":     {govulncheckFailed, govulncheckFound, exitNotChecked},
		"Temporal not scanned": {0, govulncheckFailed, exitNotChecked},
	} {
		t.Run(name, func(t *testing.T) {
			installGovulncheck(t, fmt.Sprintf(`[ "$2" = . ] && exit %d; exit %d`, tt.ours, tt.temporal))
			require.Equal(t, tt.want, run(t.Context(), nil, io.Discard, io.Discard))
		})
	}
}

func TestRun_SaysThatGovulncheckIsMissing(t *testing.T) {
	t.Chdir(t.TempDir())
	var errs strings.Builder
	require.Equal(t, exitNotChecked, run(t.Context(), nil, io.Discard, &errs))
	require.Contains(t, errs.String(), "bin/govulncheck")
}
