package balancer

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/socks5"
)

func TestMayBeOffline_IsFalseForAPublicExitWithoutIPv6(t *testing.T) {
	t.Parallel()
	for exit, want := range map[string]bool{
		"203.0.113.1:3128": false,
		"127.0.0.1:3128":   true,
		"192.168.1.1:3128": true,
		"localhost:3128":   true,
	} {
		require.Equal(t, want, mayBeOffline(exit, proxyerr.From(socks5.NetworkUnreachable)), exit)
		require.True(t, mayBeOffline(exit, &proxyerr.Error{Unreached: proxyerr.UnknownName}), exit)
		require.False(t, mayBeOffline(exit, proxyerr.From(socks5.ConnectionRefused)), exit)
	}
}
