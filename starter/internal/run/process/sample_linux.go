package process

import (
	"net/netip"

	"github.com/egressfleet/egressfleet/internal/base/sockdiag"
)

// Sampler returns a WatchOptions.Sample for the connections of a family to the web. Other ports, and the addresses of a
// private network, are those of the user's own services.
func Sampler(family *Family) func() ([]Connection, error) {
	s := &sampler{family: family, ports: []uint16{80, 443}, isWatched: isOnInternet}
	return s.sample
}

func isOnInternet(ip netip.Addr) bool {
	sharedRange := netip.MustParsePrefix("100.64.0.0/10") // of RFC 6598, which VPNs use
	return ip.IsGlobalUnicast() && !ip.IsPrivate() && !sharedRange.Contains(ip)
}

type sampler struct {
	family    *Family
	ports     []uint16
	isWatched func(netip.Addr) bool

	previous map[uint64]bool // the inodes of the previous sample
}

// sample looks at the processes only if there is a new socket, since that costs much more than listing the sockets.
func (s *sampler) sample() (connections []Connection, _ error) {
	current := map[uint64]bool{}
	added := map[uint64]netip.AddrPort{}
	for _, port := range s.ports {
		sockets, err := sockdiag.ConnectedTo(port)
		if err != nil {
			return nil, err
		}
		for _, socket := range sockets {
			current[socket.Inode] = true
			if !s.previous[socket.Inode] && s.isWatched(socket.Remote.Addr()) {
				added[socket.Inode] = socket.Remote
			}
		}
	}
	s.previous = current
	if len(added) == 0 {
		return nil, nil
	}
	for _, member := range s.family.Members() {
		for _, inode := range member.Sockets() {
			if address, isAdded := added[inode]; isAdded {
				connections = append(connections, Connection{Program: member.Program(), Address: address})
			}
		}
	}
	return connections, nil
}
