package peerlist_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

func TestFind_ReturnsEachAddressOnce(t *testing.T) {
	t.Parallel()
	list := peerlist.List{
		Entries: []string{"pods.test:1", "10.0.0.2:1", "10.0.0.2:2", "empty.test:1", "unknown.test:1", "broken.test:1"},
		Lookup: func(_ context.Context, _, host string) ([]netip.Addr, error) {
			switch host {
			case "pods.test":
				return []netip.Addr{netip.MustParseAddr("fd00::1"), netip.MustParseAddr("::ffff:10.0.0.2")}, nil
			case "unknown.test":
				return nil, &net.DNSError{IsNotFound: true}
			case "broken.test":
				return nil, errors.New("server misbehaving")
			default:
				return nil, nil
			}
		},
	}
	var got []string
	for _, peer := range list.Find(t.Context()) {
		got = append(got, fmt.Sprint(peer.Address, " ", peer.Err))
	}
	const none = " the name has no address: no gateway is running, or gateway.peers is wrong"
	require.Equal(t, []string{
		"10.0.0.2:1 <nil>", "[fd00::1]:1 <nil>", "10.0.0.2:2 <nil>", "empty.test:1" + none, "unknown.test:1" + none,
		"broken.test:1 the name cannot be resolved: server misbehaving",
	}, got)
}
