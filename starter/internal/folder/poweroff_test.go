package folder

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func initialCloudInit(t *testing.T, providerType string) string {
	t.Helper()
	dir := t.TempDir()
	_, err := Init(dir, Options{Provider: providerType, HealthTarget: "127.0.0.1:1"})
	require.NoError(t, err)
	return read(t, dir, cloudInitFile)
}

func TestInit_WritesThePowerOffTimerOnlyWhereItSavesMoney(t *testing.T) {
	t.Parallel()
	for _, providerType := range []string{"aws", "gcp"} {
		assert.True(t, HasPowerOffTimer(initialCloudInit(t, providerType)), providerType)
	}
	for _, providerType := range []string{"digitalocean", "hetzner", "kvm"} {
		cloudInit := initialCloudInit(t, providerType)
		assert.False(t, HasPowerOffTimer(cloudInit), providerType)
		assert.NotContains(t, cloudInit, "poweroff", providerType)
	}
}

func TestWithKeyPair_KeepsThePowerOffTimer(t *testing.T) {
	t.Parallel()
	pair := testPair(t)
	renewed, err := withKeyPair(initialCloudInit(t, "aws"), pair)
	require.NoError(t, err)
	requireServes(t, renewed, pair.certificate)
	require.True(t, HasPowerOffTimer(renewed))
}

func TestHasPowerOffTimer_NeedsEveryPartUnedited(t *testing.T) {
	t.Parallel()
	cloudInit := initialCloudInit(t, "gcp")
	for name, c := range map[string]struct {
		pattern, to string
		want        bool
	}{
		"CRLF":             {`\n`, "\r\n", true},
		"no comments":      {`(?m)^ *# .*\n`, "", true},
		"unindented lists": {`(?m)^  `, "", true},
		"another port":     {`_port 3128`, "_port 8080", true},
		"a later command":  {`\z`, "  - [touch, /done]\n", true},

		"not enabled":        {`.*enable --now.*\n`, "", false},
		"commented out":      {`- systemctl enable --now`, "# $0", false},
		"an earlier command": {`runcmd:\n`, "$0  - exit\n", false},
		"no commands":        {`(?s)runcmd:.*`, "", false},
		"another interval":   {`ActiveSec=24h`, "ActiveSec=7d", false},
		"another action":     {`systemctl poweroff`, "true", false},
		"no service":         {`unused\.service`, "other.service", false},
		"marks any request":  {`rotate=0 forwarded`, "rotate=0", false},
		"marks no request":   {`via off`, "access_log none", false},
		"a script":           {`#cloud-config`, "#!/bin/sh", false},
	} {
		assert.Equal(t, c.want, HasPowerOffTimer(replacing(t, c.pattern, c.to)(cloudInit)), name)
	}
}
