package cloudapi_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

// Clouds reject a key that the account already has.
func TestDiscardedKey_IsANewAuthorizedKey(t *testing.T) {
	t.Parallel()
	line, err := cloudapi.DiscardedKey()
	require.NoError(t, err)
	require.NotContains(t, line, "\n")
	key, _, _, _, err := ssh.ParseAuthorizedKey([]byte(line))
	require.NoError(t, err)
	require.Equal(t, ssh.KeyAlgoED25519, key.Type())
	second, err := cloudapi.DiscardedKey()
	require.NoError(t, err)
	require.NotEqual(t, line, second)
}
