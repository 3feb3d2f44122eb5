package fleetreplay

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
)

// replayFiles returns what RunFiles prints for a directory with these files, and its result.
func replayFiles(t *testing.T, files map[string]string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	}
	var out strings.Builder
	o := thisBuild(t)
	o.Out = &out
	o.Progress = &out
	err := RunFiles(t.Context(), o, dir)
	return out.String(), err
}

func readRecorded(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

func TestRunFiles_ReplaysEveryHistoryOfADirectory(t *testing.T) {
	ofPool, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(readRecorded(t, recordedPool))
	require.NoError(t, err)
	out, err := replayFiles(t, map[string]string{
		"a.json": readRecorded(t, recordedProxy), "b.JSON": ofPool, "README.md": "notes", "._a.json": "\x00",
	})
	require.NoError(t, err, out)
	require.Contains(t, out, "every exported run replays: 1 Pool, 1 Proxy\n")
}

func TestRunFiles_RefusesABuildThatWouldTakeAnotherStep(t *testing.T) {
	changed := strings.ReplaceAll(readRecorded(t, recordedProxy), `"DeleteInstance"`, `"Former"`)
	out, err := replayFiles(t, map[string]string{"a.json": changed, "b.json": "{}"})
	require.ErrorIs(t, err, ErrIncompatible)
	require.Regexp(t, `a\.json \(proxy/default/\w+\) does not replay: .*Former`, out)
}

func TestRunFiles_CannotTellFromWhatIsNoHistoryOfTheFleet(t *testing.T) {
	t.Parallel()
	whole := readRecorded(t, recordedProxy)
	for reason, text := range map[string]string{
		"not a whole history":   `{"events": "` + secret + `"}`,
		"a whole history in":    whole[:len(whole)/2],
		"does not begin with":   `{"events": []}`,
		"another application's": strings.ReplaceAll(whole, `"Proxy"`, `"Invoice"`),
	} {
		out, err := replayFiles(t, map[string]string{"a.json": text})
		requireCouldNotTell(t, err, "could not check 1 of 1 exported run")
		require.Contains(t, out, reason)
		require.NotContains(t, out, secret)
	}

	_, err := replayFiles(t, nil)
	requireCouldNotTell(t, err, "has no file whose name ends in .json")
}
