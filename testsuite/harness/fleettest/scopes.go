package fleettest

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
)

// DigitalOceanScopes returns the scopes that the samples tell users to give their token.
func DigitalOceanScopes(t testing.TB) []string {
	t.Helper()
	scopes := regexp.MustCompile(`(?m)^[^#\n]+`).FindAllString(ReadRepoFile(t, "docs/samples/digitalocean/scopes.txt"), -1)
	require.NotEmpty(t, scopes, "a fake token without scopes has full access")
	return scopes
}
