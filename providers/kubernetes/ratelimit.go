package kubernetes

import (
	"context"
	"fmt"

	"k8s.io/client-go/util/flowcontrol"
)

// rateLimiter is a token bucket whose errors name the qps and burst settings.
type rateLimiter struct{ flowcontrol.RateLimiter }

func newRateLimiter(qps float32, burst int) rateLimiter {
	return rateLimiter{flowcontrol.NewTokenBucketRateLimiter(qps, burst)}
}

// Wait blocks until a request may be sent. If that would be after the deadline, it fails
// immediately with context.DeadlineExceeded, which the underlying limiter does not wrap.
func (l rateLimiter) Wait(ctx context.Context) error {
	err := l.RateLimiter.Wait(ctx)
	if err != nil && ctx.Err() == nil {
		return fmt.Errorf("more requests than qps and burst allow: %w: %w", context.DeadlineExceeded, err)
	}
	return err
}
