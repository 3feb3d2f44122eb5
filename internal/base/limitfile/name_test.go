package limitfile_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

func TestCheckName_TellsAPastedSecretFromAPath(t *testing.T) {
	t.Chdir(t.TempDir())
	token := strings.Repeat("aB3d", 16)
	for _, secret := range []string{
		token, "dop_v1_" + token, "ey." + token + ".x-y", strings.Repeat("aB3/d", 8), `{"type": "a/b"}`,
		"-----BEGIN KEY----- a/b", "[default]\nkey = a/b",
		"https://vendor.example/list?key=a", "user:password@proxy.example:80", "proxy.example:80:user:password",
	} {
		require.Error(t, limitfile.CheckName(secret), secret)
	}
	for _, path := range []string{
		"", "CHANGE-ME", "secrets/hetzner/token2", "my-project-123456-0123456789ab.json", "./" + token, "/run/" + token,
		"bot@project.json", "list-12:30:00.txt",
	} {
		require.NoError(t, limitfile.CheckName(path), path)
	}

	require.NoError(t, os.WriteFile(token, nil, 0o600))
	require.NoError(t, limitfile.CheckName(token))
}
