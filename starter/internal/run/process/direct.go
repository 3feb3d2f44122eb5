package process

import (
	"context"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

// This file notices that a command has connected to a site without its proxy.
//
// It samples the command's sockets, and captures no traffic. So it finds a crawl, but can miss a single short request.
// Only Linux tells cheaply which process has a socket; elsewhere, it finds nothing.

const (
	// Most crawls that go direct do so from their start, so the samples are frequent at first.
	earlyPeriod                 = time.Minute
	earlyInterval, lateInterval = 100 * time.Millisecond, 2 * time.Second
	// A pause is at least this many times as long as the sample before it. That bounds the share of a core, however many
	// processes and sockets there are. Beside a Scrapy with 100 concurrent requests, all of "egressfleet run" took 2.8%
	// of a core in its first minute and 0.24% after that, by /proc/PID/stat on two x86-64 cores.
	earlyPauseFactor, latePauseFactor = 10, 200

	// maxPrograms bounds the warnings.
	maxPrograms = 10
)

// Connection is one that has bypassed the proxy. It is part of the file of "egressfleet run --summary".
type Connection struct {
	Program string         `json:"program"`
	Address netip.AddrPort `json:"address"`
}

// WatchOptions describes a command.
type WatchOptions struct {
	// Sample returns the connections that have appeared since its previous call.
	Sample func() ([]Connection, error)
	// IsExempt reports whether the user has allowed direct connections to an address. It may look names up.
	IsExempt func(context.Context, netip.AddrPort) bool
	// MayBeExempt reports whether IsExempt can miss an allowed address with this port.
	MayBeExempt func(port uint16) bool
	// Found is called for the first connection of each program that is certainly not exempt.
	Found func(Connection)
	// Unsure is called for the first connection that may be exempt.
	Unsure func(Connection)
}

// WatchDirect returns when ctx is done, or a sample fails.
func WatchDirect(ctx context.Context, o WatchOptions) {
	began := time.Now()
	reported := map[string]bool{}
	hasBeenUnsure := false
	for len(reported) < maxPrograms {
		sampledAt := time.Now()
		connections, err := o.Sample()
		if err != nil {
			return
		}
		took := time.Since(sampledAt)
		for _, c := range connections {
			isUnsure := o.MayBeExempt(c.Address.Port())
			if isUnsure && hasBeenUnsure {
				continue
			}
			// A connection that was seen just before the end is judged all the same.
			if reported[c.Program] || o.IsExempt(context.WithoutCancel(ctx), c.Address) {
				continue
			}
			if isUnsure {
				hasBeenUnsure = true
				o.Unsure(c)
				continue
			}
			reported[c.Program] = true
			o.Found(c)
		}
		// The jitter keeps the samples from falling between the requests of a crawler with a steady pace.
		pause := pauseAfter(took, time.Since(began))
		if err := sleep.For(ctx, pause+rand.N(pause/4)); err != nil { //nolint:gosec // no secret
			return
		}
	}
}

// pauseAfter returns the least time that must follow a sample.
func pauseAfter(took, sinceStart time.Duration) time.Duration {
	if sinceStart < earlyPeriod {
		return max(earlyInterval, earlyPauseFactor*took)
	}
	return max(lateInterval, latePauseFactor*took)
}
