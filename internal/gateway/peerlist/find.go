// Package peerlist resolves the setting gateway.peers, and calls the gateways that it names.
//
// Package peering calls them with its process's Secret, and the API with the token of its own caller. The two have
// routes and headers of their own, so that a token never counts as a Secret.
package peerlist

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const lookupTimeout = time.Second

// List names the gateways of an installation.
type List struct {
	// Entries are host:port. A name stands for every address that it resolves to.
	Entries []string
	// Lookup is net.DefaultResolver.LookupNetIP if it is nil.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Peer is one address of a List.
type Peer struct {
	Address string // ip:port, or the entry if Err is set
	Entry   string // of the List
	Host    string // as in the entry
	Err     error  // why the entry has no address
}

// Find returns each address once, in the order of the entries. It caches nothing, because Pods come and go.
func (l List) Find(ctx context.Context) []Peer {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	byEntry := make([][]Peer, len(l.Entries))
	var wg sync.WaitGroup
	for i, entry := range l.Entries {
		wg.Go(func() { byEntry[i] = l.resolve(ctx, entry) })
	}
	wg.Wait()

	var found []Peer
	seen := map[string]bool{}
	for _, peer := range slices.Concat(byEntry...) {
		if !seen[peer.Address] {
			seen[peer.Address] = true
			found = append(found, peer)
		}
	}
	return found
}

func (l List) resolve(ctx context.Context, entry string) []Peer {
	host, port, err := net.SplitHostPort(entry)
	if err != nil {
		return []Peer{{Address: entry, Entry: entry, Err: err}}
	}
	ips, err := l.lookup(ctx, host)
	if err != nil {
		return []Peer{{Address: entry, Entry: entry, Host: host, Err: err}}
	}
	found := make([]Peer, len(ips))
	for i, ip := range slices.SortedFunc(slices.Values(ips), netip.Addr.Compare) {
		found[i] = Peer{Address: net.JoinHostPort(ip.Unmap().String(), port), Entry: entry, Host: host}
	}
	return found
}

// lookup returns at least one address, or an error.
func (l List) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	lookup := l.Lookup
	if lookup == nil {
		lookup = net.DefaultResolver.LookupNetIP
	}
	ips, err := lookup(ctx, "ip", host)
	dnsErr, isDNS := errors.AsType[*net.DNSError](err)
	notFound := isDNS && dnsErr.IsNotFound
	switch {
	case err != nil && !notFound:
		return nil, fmt.Errorf("the name cannot be resolved: %w", err)
	case len(ips) == 0:
		return nil, errors.New("the name has no address: no gateway is running, or gateway.peers is wrong")
	default:
		return ips, nil
	}
}
