package replay

import (
	"bytes"
	"flag"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var update = flag.Bool("update", false, "rewrite the recorded histories with one event per line")

func TestFormat_ChangesOnlyWhiteSpace(t *testing.T) {
	t.Parallel()
	got, err := Format([]byte(`{
		"events": [
			{"z": 9007199254740993, "a": [1.0, {}]},
			{"text": "<a>  \u00e9\n"}
		]
	}`))
	require.NoError(t, err)
	require.Equal(t, []string{
		`{"events":[`, `{"z":9007199254740993,"a":[1.0,{}]},`, `{"text":"<a>  \u00e9\n"}`, `]}`, ``,
	}, strings.Split(string(got), "\n"))
}

func TestFormat_RefusesFieldThatItWouldDrop(t *testing.T) {
	t.Parallel()
	_, err := Format([]byte(`{"events": [], "nextPageToken": "a"}`))
	require.ErrorContains(t, err, "nextPageToken")
}

// This test is not parallel, because -update rewrites the files that the others read.
func TestRecordedHistories_HaveOneEventPerLine(t *testing.T) {
	for _, file := range recordedFiles(t) {
		stored, err := os.ReadFile(file)
		require.NoError(t, err)
		want, err := Format(stored)
		require.NoError(t, err, file)
		if *update {
			require.NoError(t, os.WriteFile(file, want, 0o600))
			continue
		}
		assert.True(t, bytes.Equal(want, stored),
			"%s does not have one event per line; run `go test ./testsuite/replay -args -update`", file)
	}
}
