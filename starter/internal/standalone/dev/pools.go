package dev

import (
	"context"
	"errors"
	"fmt"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/summary"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/wait"
)

// waitPool waits until a Pool is ready and its members carry traffic. A stalled Pool is only
// reported: its cause may have been fixed since the last run, and it retries by itself.
func (r *runner) waitPool(ctx context.Context, m v1.Metadata) error {
	lastLine := ""
	return wait.Poll(ctx, func(ctx context.Context) error {
		var p v1.Pool
		if err := r.api().getJSON(ctx, "/v1/namespaces/"+m.Namespace+"/pools/"+m.Name, &p); err != nil {
			return err
		}
		line := summary.PoolLine(p)
		if line != lastLine {
			r.logf("  %s", line)
			lastLine = line
		}
		switch {
		case summary.Stall(p) != "":
			return nil
		case !p.Settled():
			return errors.New(line)
		default:
			return r.checkMembers(ctx, p)
		}
	})
}

// checkMembers verifies that p's members in discovery forward requests. After a restart of the
// machine, the status counts members whose instances are gone.
func (r *runner) checkMembers(ctx context.Context, p v1.Pool) error {
	var discovery v1.Discovery
	if err := r.api().getJSON(ctx, "/v1/discovery", &discovery); err != nil {
		return err
	}
	serving := 0
	for _, e := range discovery.Proxies {
		if e.Namespace != p.Metadata.Namespace || e.Pool != p.Metadata.Name {
			continue
		}
		member, err := r.api().proxy(ctx, e.Namespace, e.Name)
		if err == nil {
			err = r.checkServing(ctx, member)
		}
		if err != nil {
			return err
		}
		serving++
	}
	if serving < p.Status.ReadyReplicas {
		return fmt.Errorf("%s, but discovery lists only %d", summary.PoolLine(p), serving)
	}
	return nil
}
