package gateway

import (
	"context"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/internal/base/lru"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

const (
	maxRatedSites = 10_000
	maxSiteWait   = 10 * time.Second
)

// siteLimiter spaces out requests to each registrable domain.
type siteLimiter struct {
	rate rate.Limit // 0 is unlimited

	mu    sync.Mutex
	sites *lru.Cache[string, *rate.Limiter]
}

func newSiteLimiter(perSecond float64) *siteLimiter {
	return &siteLimiter{rate: rate.Limit(perSecond), sites: lru.New[string, *rate.Limiter](maxRatedSites)}
}

// wait blocks until a request to t may start. It fails at once if that is over maxSiteWait away.
func (s *siteLimiter) wait(ctx context.Context, t target.Target) error {
	if s.rate == 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, maxSiteWait)
	defer cancel()
	if err := s.limiter(t.Site()).Wait(limited); err != nil && ctx.Err() == nil {
		return proxyerr.TooManyRequests("too many requests are waiting for this site; slow down, or raise gateway.siteRate")
	}
	return ctx.Err()
}

func (s *siteLimiter) limiter(site string) *rate.Limiter {
	s.mu.Lock()
	defer s.mu.Unlock()
	l, ok := s.sites.Get(site)
	if !ok {
		l = rate.NewLimiter(s.rate, 1)
		s.sites.Add(strings.Clone(site), l)
	}
	return l
}
