package local

import (
	"encoding/binary"
	"errors"
	"hash/fnv"
	"iter"
	"net/netip"
)

// loopback contains every address that an instance may use.
var loopback = netip.MustParsePrefix("127.0.0.0/8")

// localhost is the default source address of other programs. Multi-address ranges exclude it so
// that each instance's egress address is unique.
var localhost = netip.MustParseAddr("127.0.0.1")

// addressRange is the pool of instance addresses.
type addressRange struct {
	prefix netip.Prefix
	first  uint32 // first usable address
	size   uint32 // number of usable addresses
}

func parseRange(cidr string) (addressRange, error) {
	prefix, err := netip.ParsePrefix(cidr)
	switch {
	case err != nil:
		return addressRange{}, errors.New("is not a CIDR such as 127.64.0.0/10")
	case !loopback.Contains(prefix.Addr()) || prefix.Bits() < loopback.Bits():
		return addressRange{}, errors.New("is not within 127.0.0.0/8")
	case prefix != prefix.Masked():
		return addressRange{}, errors.New("has host bits set; use " + prefix.Masked().String())
	}
	r := addressRange{prefix: prefix, first: toUint32(prefix.Addr()), size: 1 << (32 - prefix.Bits())}
	if r.size > 2 { // skip the network and broadcast addresses, which some systems cannot bind
		r.first = r.first + 1
		r.size = r.size - 2
	}
	return r, nil
}

// single reports whether all instances share one address and differ by port.
func (r addressRange) single() bool { return r.size == 1 }

// capacity returns the number of assignable addresses.
func (r addressRange) capacity() int {
	if !r.single() && r.prefix.Contains(localhost) {
		return int(r.size) - 1
	}
	return int(r.size)
}

// maxCandidates limits the search for a free address, since each try costs a system call. It
// covers a whole /20.
const maxCandidates = 4096

// candidates yields addresses in an order determined by name, so that a recreated instance
// usually gets its previous address.
func (r addressRange) candidates(name string) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		hash := fnv.New32a()
		_, _ = hash.Write([]byte(name)) // never fails
		start := hash.Sum32() % r.size
		for i := range min(r.size, maxCandidates) {
			addr := toAddr(r.first + (start+i)%r.size)
			if addr == localhost && !r.single() {
				continue
			}
			if !yield(addr) {
				return
			}
		}
	}
}

func toUint32(a netip.Addr) uint32 {
	b := a.As4()
	return binary.BigEndian.Uint32(b[:])
}

func toAddr(n uint32) netip.Addr {
	var b [4]byte
	binary.BigEndian.PutUint32(b[:], n)
	return netip.AddrFrom4(b)
}
