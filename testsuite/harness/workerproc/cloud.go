package workerproc

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

const region = "us-central1"

// Cloud is an instant in-process fake of Compute Engine, served on loopback.
type Cloud struct {
	*gcefake.Server
	srv *http.Server
}

// NewCloud starts a Cloud with ample quota for capacity instances and their replacements.
func NewCloud(ctx context.Context, capacity int) (*Cloud, error) {
	c := &Cloud{Server: gcefake.New(gcefake.Options{Pace: gcefake.Pace{Retention: 10 * time.Second}})}
	for _, metric := range []string{"CPUS", "INSTANCES", "IN_USE_ADDRESSES", "SSD_TOTAL_GB"} {
		c.SetQuota(gcefake.CapturedProject, region, metric, float64(capacity)*100)
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	c.URL = "http://" + l.Addr().String()
	c.srv = &http.Server{Handler: c, ReadHeaderTimeout: time.Minute}
	go func() { _ = c.srv.Serve(l) }()
	return c, nil
}

// InstanceIP returns the loopback address of the n-th instance, up to 65,535.
func InstanceIP(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{127, 1, byte(n >> 8), byte(n)}) //nolint:gosec // the two low bytes
}

// UseInstanceIPs gives each new instance the next InstanceIP, where a benchmark can serve a proxy for it.
func (c *Cloud) UseInstanceIPs() {
	var mu sync.Mutex
	ips := map[uint64]netip.Addr{} // by serial number, which has gaps
	c.Addresses(func(serial uint64) string {
		mu.Lock()
		defer mu.Unlock()
		if !ips[serial].IsValid() {
			ips[serial] = InstanceIP(len(ips))
		}
		return ips[serial].String()
	})
}

// Close stops the server.
func (c *Cloud) Close() error { return c.srv.Close() }
