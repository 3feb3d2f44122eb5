package fleet

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/egressfleet/egressfleet/api/fleet/temporalerr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const releaseConcurrency = 8

// Released is the result of Release.
type Released struct {
	Found int // proxies blocked on the provider's configuration
	Told  int // those that were still open and received the signal
}

// Release signals a configuration change to every proxy blocked on a provider, so that each
// retries now. Visibility lags, so a proxy that has just become blocked may be missed. It is
// safe to repeat after a partial failure. Errors: *v1.FieldError, ErrUnavailable.
func (c *Client) Release(ctx context.Context, provider string) (Released, error) {
	return c.release(ctx, provider, proxy.AwaitingConfigQuery(provider), configurationChanged(provider))
}

// ReleaseRecovered is like Release, for a provider whose check passes after it has failed.
func (c *Client) ReleaseRecovered(ctx context.Context, provider string) (Released, error) {
	why := fmt.Sprintf("the check of provider %q passes again", provider)
	return c.release(ctx, provider, proxy.AwaitingConfigQuery(provider), why)
}

// ReleaseAtStart is like Release, for a worker that has just started. It cannot know which providers file,
// credentials and environment the proxies were blocked by.
//
// It leaves a proxy whose instances keep failing. A release gives that one ten more instances, so a worker that
// restarts often would run up a bill.
func (c *Client) ReleaseAtStart(ctx context.Context, provider string) (Released, error) {
	why := fmt.Sprintf("a worker has started, so the configuration of provider %q may have changed", provider)
	query := fmt.Sprintf("%s AND ProxyReason != '%s'", proxy.AwaitingConfigQuery(provider), v1.ReasonNeverHealthy)
	return c.release(ctx, provider, query, why)
}

func configurationChanged(provider string) string {
	return fmt.Sprintf("the configuration of provider %q changed", provider)
}

// release signals the proxies that a Visibility query finds. why goes into their timelines.
func (c *Client) release(ctx context.Context, provider, query, why string) (Released, error) {
	if err := checkName("provider", provider); err != nil {
		return Released{}, err
	}
	return c.hintAll(ctx, query, proxy.Hint{ProviderChanged: true, Reason: why})
}

// hintAll signals each proxy that a Visibility query finds, once.
func (c *Client) hintAll(ctx context.Context, query string, hint proxy.Hint) (Released, error) {
	ids := map[string]bool{} // list first, because a signal changes what the query finds
	for info, err := range c.reader.Scan(ctx, query) {
		if err != nil {
			return Released{}, err
		}
		ids[info.GetExecution().GetWorkflowId()] = true
	}

	var signalled atomic.Int64
	var group errgroup.Group
	group.SetLimit(releaseConcurrency)
	for id := range ids {
		group.Go(func() error {
			err := c.hint(ctx, id, hint)
			if err == nil {
				signalled.Add(1)
			}
			if errors.Is(err, ErrNotFound) {
				return nil
			}
			return err
		})
	}
	err := group.Wait()
	return Released{Found: len(ids), Told: int(signalled.Load())}, err
}

// hint signals the current run. A hint is harmless even if the proxy was recreated.
func (c *Client) hint(ctx context.Context, workflowID string, h proxy.Hint) error {
	return temporalerr.Translate(c.temporal.SignalWorkflow(ctx, workflowID, "", proxy.SignalHint, h))
}
