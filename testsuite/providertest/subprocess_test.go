package providertest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRunPattern_MatchesOneTest(t *testing.T) {
	t.Parallel()
	parts := strings.Split(runPattern("TestA/a_(b)/Row"), "/")
	require.Len(t, parts, 3, "one pattern per subtest level")
	for i, c := range []struct{ yes, no string }{
		{"TestA", "TestAll"}, {"a_(b)", "a_b"}, {"Row", "ARow"},
	} {
		require.Regexp(t, parts[i], c.yes)
		require.NotRegexp(t, parts[i], c.no)
	}
}

func TestProviderOutput_IsBetweenMarkers(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ output, want string }{
		"no output":          {"", ""},
		"test output only":   {"=== RUN\n" + outputStart + outputEnd + "PASS\n", ""},
		"provider output":    {"=== RUN\n" + outputStart + "creating\n" + outputEnd + "PASS\n", "creating\n"},
		"missing end marker": {outputStart + "creating\n", "creating\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, c.want, providerOutput(c.output))
		})
	}
}

func TestReadReport_FailsWhenMissingOrTruncated(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "report")
	read := func() []string {
		return record(t, func(r *recorder) {
			for _, failure := range readReport(r, path, "panic: oh") {
				r.Errorf("%s", failure)
			}
		})
	}
	require.Contains(t, strings.Join(read(), "\n"), "panic: oh", "the failure must include the output")
	require.NoError(t, os.WriteFile(path, []byte(`["a","b"]`), 0o600))
	require.Equal(t, []string{"a", "b"}, read())
	require.NoError(t, os.WriteFile(path, []byte(`[]`), 0o600))
	require.Empty(t, read())
	require.NoError(t, os.WriteFile(path, []byte(`["a"`), 0o600))
	require.NotEmpty(t, read(), "a truncated report must fail")
}

func TestParseJob_RoundTrips(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		job job
		ok  bool
	}{
		job{"Row", 2, "/tmp/a:b"}.String(): {job{"Row", 2, "/tmp/a:b"}, true},
		"":                                 {job{}, false},
		"Row:x:/tmp/a":                     {job{"Row", 0, "/tmp/a"}, false},
	} {
		got, ok := parseJob(text)
		require.Equal(t, want.ok, ok, text)
		if ok {
			require.Equal(t, want.job, got)
		}
	}
}
