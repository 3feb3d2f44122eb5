package workerproc

import (
	"context"
	"net"
	"net/http"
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

// Close stops the server.
func (c *Cloud) Close() error { return c.srv.Close() }
