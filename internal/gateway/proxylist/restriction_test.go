package proxylist

import (
	"crypto/sha256"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

func grantWith(t *testing.T, restriction string) *access.Grant {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tokens")
	write(t, path, fmt.Sprintf("tokens: [{name: crawler, sha256: %x, scopes: [gateway], %s}]",
		sha256.Sum256([]byte("secret")), restriction))
	tokens, err := access.Open(path, slog.New(slog.DiscardHandler), nil)
	require.NoError(t, err)
	return tokens.Named("crawler")
}

// allowedPorts returns the ports of the entries that grant may use, joined.
func allowedPorts(f *File, grant *access.Grant) (ports string) {
	for _, e := range f.Entries() {
		if f.Allows(grant, e.Labels) {
			ports += strings.TrimPrefix(e.Addr, "a.test:")
		}
	}
	return ports
}

func TestAllows_NeverFailsOpen(t *testing.T) {
	const (
		tiers    = "ip,port,Tier\na.test,1,tin\na.test,2,Gold\na.test,3,\n"
		noColumn = `its labels name \"tier\", but the list has no such label column`
	)
	for label, test := range map[string]struct{ list, restriction, ports, reason string }{
		"unrestricted":       {"a.test:1", "", "1", ""},
		"capitals in list":   {tiers, "labels: tier!=gold", "13", ""},
		"capitals in token":  {tiers, "labels: 'TIER notin (GOLD, Tin)'", "3", ""},
		"absent":             {tiers, "labels: '!Tier'", "3", ""},
		"present":            {tiers, "labels: tier", "12", ""},
		"inclusion":          {tiers, "labels: Tier=Gold", "2", ""},
		"inexact inclusion":  {tiers, "labels: tier=gold", "", "capitals included"},
		"spaces":             {"ip,port,Exit City\na.test,1,New York\na.test,2,Rome", "labels: exit-city!=new-york", "2", ""},
		"several values":     {tiers + "a.test,4,tin; gold", "labels: tier!=gold", "13", ""},
		"repeated proxy":     {tiers + "a.test,1,lead\na.test,1,gold", "labels: tier!=gold", "3", ""},
		"repeated column":    {"ip,port,tier,Tier\na.test,1,gold,tin\na.test,2,tin,", "labels: tier!=gold", "2", ""},
		"second export":      {tiers + "ip,port,class\na.test,4,gold", "labels: tier!=gold", "13", ""},
		"renamed column":     {"ip,port,class\na.test,1,gold", "labels: tier!=gold", "", noColumn},
		"no labels":          {"a.test:1\na.test:2", "labels: 'tier notin (gold)'", "", noColumn},
		"no labels, absent":  {"a.test:1", "labels: '!tier'", "", noColumn},
		"column is no label": {"ip,port,user\na.test,1,ann", "labels: user!=ann", "", "no such label column"},
		"namespaces":         {tiers, "namespaces: [shop]", "", "limited to namespaces"},
	} {
		t.Run(label, func(t *testing.T) {
			f, log := open(t, test.list)
			require.Equal(t, test.ports, allowedPorts(f, grantWith(t, test.restriction)))
			if test.reason == "" {
				require.NotContains(t, log.String(), "level=WARN")
				return
			}
			require.Equal(t, 1, strings.Count(log.String(), "token=crawler"))
			require.Contains(t, log.String(), test.reason)
		})
	}
}

func TestAllows_ExplainsColumnLostInReload(t *testing.T) {
	f, log := open(t, "ip,port,tier\na.test,1,tin")
	grant := grantWith(t, "labels: tier!=gold")
	require.Equal(t, "1", allowedPorts(f, grant))
	write(t, pathOf(f), "ip,port,class\na.test,1,tin")
	require.True(t, reloadTwice(t, f))
	require.Empty(t, allowedPorts(f, grant))
	require.Contains(t, log.String(), "no such label column")
}
