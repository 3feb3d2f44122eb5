package cli

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func runIdentity(t *testing.T, wantCode int, args ...string) string {
	t.Helper()
	out, errOut, code := run(t.Context(), nil, "", append([]string{"identity"}, args...)...)
	require.Equal(t, wantCode, code, errOut)
	require.NotContains(t, out+errOut, "MC4CAQAw", "every key in PEM begins so")
	return out + errOut
}

func TestIdentity_CreatesAKeyWhoseSettingsGiveADirectory(t *testing.T) {
	enterPlainFolder(t, map[string]string{".gitignore": "/token\n"})
	assert.Contains(t, runIdentity(t, exitUsage, "directory"), "gateway.identity.keys is not set")
	out := runIdentity(t, 0, "create")
	keyID := regexp.MustCompile(`key ID is (\S{43})\.`).FindStringSubmatch(out)[1]
	key := folderFiles(t)["identity.key"] // which must be private
	assert.Contains(t, runIdentity(t, exitFailure, "create", "."), "identity.key exists and is never overwritten")
	runIdentity(t, 0, "create", "keys/#next key.pem")
	files := folderFiles(t)
	assert.Equal(t, key, files["identity.key"])
	assert.Equal(t, "/token\nidentity.key\n\\#next\\ key.pem\n", files[".gitignore"])

	settings := files["egressfleet.yaml"] + "gateway:\n" + regexp.MustCompile(`(?s)  identity:.*?\.key\n`).FindString(out)
	require.NoError(t, os.WriteFile("egressfleet.yaml", []byte(settings), 0o600))
	head, body, _ := strings.Cut(runIdentity(t, 0, "directory", "--valid", "2d"), "\n\n")
	assert.Regexp(t, `^\{"keys":\[\{[^{]*"kid":"`+keyID+`"[^{]*\}\]\}$`, body)
	assert.Equal(t, body, runIdentity(t, 0, "directory", "--format", "body"))
	times := regexp.MustCompile(`created=(\d+);expires=(\d+)`).FindStringSubmatch(head)
	created, _ := strconv.Atoi(times[1])
	assert.Equal(t, strconv.Itoa(created+2*24*60*60), times[2])

	t.Chdir("keys") // which is no fleet folder
	out = runIdentity(t, 0, "directory", "--key", "../identity.key", "--key", "#next key.pem", "--directory",
		"https://bot.example", "--format", "nginx")
	assert.Regexp(t, `(?s)^location = /.well-known/.*add_header Signature 'binding=:.*, binding2=:.*return 200 '`, out)
	assert.Equal(t, 2, strings.Count(out, `"kid"`))
}

func TestIdentityDirectory_NamesTheFixForBadInput(t *testing.T) {
	t.Chdir(t.TempDir())
	runIdentity(t, 0, "create")
	key, err := os.ReadFile("identity.key")
	require.NoError(t, err)
	const origin = "--directory=https://bot.example"
	for want, args := range map[string][]string{
		"give --key and --directory":         {origin},
		"--directory: is not an HTTPS":       {"--key=identity.key", "--directory=bot.example"},
		"--key: other.key cannot be read":    {"--key=other.key", origin},
		"--key: file 1 cannot be read":       {"--key=" + string(key), origin},
		"--key: file 2 cannot be read":       {"--key=identity.key", "--key=" + strings.Split(string(key), "\n")[1], origin},
		"has the same key as identity.key":   {"--key=identity.key", "--key=./identity.key", origin},
		"--directory is empty":               {"--directory="},
		"--valid: 0s is too short":           {"--valid=0s"},
		`--format: "apache" is unknown; use`: {"--format=apache"},
	} {
		assert.Contains(t, runIdentity(t, exitUsage, append([]string{"directory"}, args...)...), want)
	}
}
