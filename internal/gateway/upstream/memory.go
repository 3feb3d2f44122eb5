package upstream

import (
	"sync"
	"time"
)

const (
	// A window is how much of an HTTP/2 response is buffered for a slow client. It also limits a download
	// to that much per round trip.
	largeWindow = 1 << 20
	smallWindow = 64 << 10
	// connectionsPerLargeWindow makes the large windows cost 32 KiB for each connection of the gateway's limit.
	connectionsPerLargeWindow = 32

	// maxClosed bounds the closed HTTP/2 connections in memory, which take up to 80 KiB each.
	maxClosed = 1024
	// minRetention is how long net/http keeps a closed connection if the ping interval is shorter.
	minRetention = 5 * time.Second
)

// http2Memory counts the memory that HTTP/2 connections to sites hold beyond that of their requests.
//
// A response can fill its whole window, so only some get a large one. And net/http does not stop the timers of
// a closed connection, which stays in memory until they fire. While there are too many of those, new
// connections use HTTP/1.1 where they can.
type http2Memory struct {
	mu              sync.Mutex
	largeWindows    int // in use
	maxLargeWindows int
	closedAt        []time.Time // oldest first
	maxClosed       int
	retention       time.Duration
}

func (m *http2Memory) configure(maxConnections int, pingInterval time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.maxLargeWindows = max(maxConnections/connectionsPerLargeWindow, 1)
	m.maxClosed = min(maxConnections, maxClosed)
	m.retention = max(pingInterval, minRetention)
}

// takeLargeWindow reports whether one was free.
func (m *http2Memory) takeLargeWindow() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.largeWindows >= m.maxLargeWindows {
		return false
	}
	m.largeWindows++
	return true
}

func (m *http2Memory) releaseLargeWindow() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.largeWindows--
}

func (m *http2Memory) addClosed() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closedAt = append(m.closedAt, time.Now())
}

// timeUntilRoom returns how long it takes until a new connection may use HTTP/2.
func (m *http2Memory) timeUntilRoom() time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	for len(m.closedAt) > 0 && time.Since(m.closedAt[0]) >= m.retention {
		m.closedAt = m.closedAt[1:]
	}
	surplus := len(m.closedAt) - m.maxClosed
	if surplus < 0 {
		return 0
	}
	return m.retention - time.Since(m.closedAt[surplus])
}
