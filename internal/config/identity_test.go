package config

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/ca"
)

func TestAgent_MustBeAProductToken(t *testing.T) {
	var agent string
	for _, valid := range []string{"", "ShopBot", "shop_bot-news"} {
		require.NoError(t, setAgent(&agent, valid))
		assert.Equal(t, valid, agent)
	}
	for invalid, fix := range map[string]string{"PriceBot/1.0": "PriceBot", "My Bot": "My", "*": "ShopBot", "B2": "B"} {
		assert.ErrorContains(t, setAgent(&agent, invalid), `without a version, such as "`+fix+`"`)
	}
}

func TestSiteCA_WorksWithoutInterception(t *testing.T) {
	certificate, _, err := ca.Generate(nil, time.Now())
	require.NoError(t, err)
	files := Intercept{SiteCA: filepath.Join(t.TempDir(), "sites.crt")}
	require.NoError(t, os.WriteFile(files.SiteCA, certificate, 0o600))

	require.NoError(t, files.validate())
	issuer, roots, err := files.Open(slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	assert.Nil(t, issuer)
	assert.NotNil(t, roots)
}

func TestUserAgent_IsOneLineOfASCII(t *testing.T) {
	parse := func(value string) (Version, error) {
		text := "installation: a\nroles: gateway\ngateway:\n  identity:\n    userAgent: " + value
		return Sources{File: "settings.yaml"}.Parse([]byte(text))
	}
	v, err := parse(">\n      ShopBot/1.0\n      (+https://bot.example)\n")
	require.NoError(t, err)
	assert.Equal(t, "ShopBot/1.0 (+https://bot.example)", v.Gateway.Identity.UserAgent)
	for value, want := range map[string]string{
		`"Bot\r\nCookie: a"`:      `gateway.identity.userAgent: has the character '\r'; use one line`,
		`"Bot\u00a0One"`:          `gateway.identity.userAgent: has the character '\u00a0'`,
		strings.Repeat("a", 2000): "gateway.identity.userAgent: has 2000 characters; use at most 1024",
	} {
		_, err := parse(value)
		require.ErrorContains(t, err, want)
	}
}

func TestSign_NeedsADirectoryAndAKey(t *testing.T) {
	parse := func(identity string) (Version, error) {
		text := "installation: a\nroles: gateway\ngateway:\n  sites: [{match: a.example, sign: true}]\n" +
			"  identity: " + identity
		return Sources{File: "settings.yaml"}.Parse([]byte(text))
	}
	v, err := parse(`{directory: "https://Bot.example/", keys: [a.key, b.key]}`)
	require.NoError(t, err)
	assert.Equal(t, Identity{Directory: "https://bot.example", Keys: []string{"a.key", "b.key"}}, v.Gateway.Identity)
	for identity, want := range map[string]string{
		`{keys: a.key}`:                           "sign needs gateway.identity.directory",
		`{directory: "https://bot.example"}`:      "sign needs gateway.identity.keys",
		`{keys: a.key, directory: "bot.example"}`: "gateway.identity.directory: is not an HTTPS origin",
	} {
		_, err := parse(identity)
		require.ErrorContains(t, err, want)
	}
}
