package scenario

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
)

const concurrency = 20

// ProxyName returns the name of the n-th proxy.
func ProxyName(n int) string { return fmt.Sprintf("p%03d", n) }

// Create creates the n-th proxy. It is safe to retry.
func (e *Env) Create(ctx context.Context, n int, spec v1.ProxySpec) (v1.Proxy, error) {
	p := v1.Proxy{Metadata: v1.Metadata{Namespace: Namespace, Name: ProxyName(n)}, Spec: spec}
	p, _, err := e.Fleet.Apply(ctx, p, fleet.Request{ID: "create-" + ProxyName(n)})
	return p, err
}

// ForEach calls request concurrently for the indexes below count. It retries ErrUnavailable for
// up to timeout, because a worker on a busy machine may miss the client's deadline.
func ForEach(ctx context.Context, count int, timeout time.Duration, request func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(concurrency)
	for n := range count {
		group.Go(func() error {
			for start := time.Now(); ; {
				err := request(ctx, n)
				if !errors.Is(err, fleet.ErrUnavailable) || time.Since(start) > timeout {
					return err
				}
				if err := sleep.For(ctx, PollInterval); err != nil {
					return err
				}
			}
		})
	}
	return group.Wait()
}
