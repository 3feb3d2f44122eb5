package access_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

func openWithSites(t *testing.T, sites string) (*access.File, error) {
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	text := "tokens:\n- name: a\n  sha256: " + hashOf("a") + "\n  scopes: [gateway]\n  sites: " + sites + "\n"
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return access.Open(path, nil, nil)
}

func TestGrant_AllowsOnlyItsSites(t *testing.T) {
	t.Parallel()
	file, err := openWithSites(t, `[Shop.Example., bücher.example, api.cdn.example, 192.0.2.1, "[2001:DB8::0001]"]`)
	require.NoError(t, err)
	for host, want := range map[string]bool{
		"shop.example": true, "a.b.shop.example": true, "xn--bcher-kva.example": true, "api.cdn.example": true,
		"192.0.2.1": true, "2001:db8::1": true,
		"notshop.example": false, "shop.example.org": false, "cdn.example": false, "192.0.2.11": false, "": false,
	} {
		assert.Equal(t, want, file.Named("a").AllowsSite(host), host)
		assert.True(t, access.Everything().AllowsSite(host))
	}
}

func TestOpen_NamesTheFixForSites(t *testing.T) {
	t.Parallel()
	for sites, want := range map[string]string{
		``:                           `sites: is empty.*remove the key`,
		`[]`:                         `sites: is empty`,
		`["*"]`:                      `sites\[0\]: is a wildcard; remove the key`,
		`["*.secret.example"]`:       `write only the domain`,
		`["https://secret.example"]`: `without scheme`,
		`secret.example, b.example`:  `several as \[shop`,
		`[secret.example, co.uk]`:    `sites\[1\]: is a public suffix`,
	} {
		_, err := openWithSites(t, sites)
		require.Error(t, err, sites)
		assert.Regexp(t, want, err.Error())
		assert.NotContains(t, err.Error(), "secret")
	}
}
