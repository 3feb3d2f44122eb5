package kubernetes

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/util/flowcontrol"

	"github.com/egressfleet/egressfleet/internal/base/keepalive"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	callTimeout      = 20 * time.Second // includes client-go's retries
	dialTimeout      = 5 * time.Second
	handshakeTimeout = 5 * time.Second
	idleTimeout      = 90 * time.Second
)

const userAgent = "egressfleet"

// connection supplies the client for each call. Tests substitute a fake.
type connection interface {
	// client returns a client for the current credentials, and their digest.
	client(ctx context.Context) (api, [sha256.Size]byte, error)
	close()
}

// clientCache rebuilds the client whenever the credential files change.
type clientCache struct {
	access  accessConfig
	limiter flowcontrol.RateLimiter // shared, so that rotation does not reset the rate limit

	mu        sync.Mutex
	sum       [sha256.Size]byte
	cached    api
	closeIdle func()
}

func (c *clientCache) client(context.Context) (api, [sha256.Size]byte, error) {
	creds, err := c.access.read()
	if err != nil {
		return nil, creds.sum, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cached != nil && c.sum == creds.sum {
		return c.cached, c.sum, nil
	}
	client, closeIdle, err := newClient(creds.rest, c.limiter)
	if err != nil {
		return nil, creds.sum, providerkit.Permanentf("cannot create a Kubernetes client: %w", err)
	}
	if c.closeIdle != nil {
		c.closeIdle()
	}
	c.cached = client
	c.sum = creds.sum
	c.closeIdle = closeIdle
	return client, creds.sum, nil
}

func (c *clientCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeIdle != nil {
		c.closeIdle()
	}
	c.cached = nil
	c.closeIdle = nil
}

// newClient builds a client with a private transport, because client-go's transport cache would
// grow with every rotation. The returned function closes idle connections.
func newClient(cfg *rest.Config, limiter flowcontrol.RateLimiter) (api, func(), error) {
	tlsConfig, err := rest.TLSConfigFor(cfg)
	if err != nil {
		return nil, nil, err
	}

	proxy := cfg.Proxy
	if proxy == nil {
		proxy = noProxy // ignore HTTPS_PROXY
	}
	// client-go's own transport takes defaults from the environment.
	base := &http.Transport{
		Proxy: proxy, TLSClientConfig: tlsConfig, TLSHandshakeTimeout: handshakeTimeout, IdleConnTimeout: idleTimeout,
	}
	keepalive.Enable(base, dialTimeout)

	cfg.UserAgent = userAgent
	cfg.RateLimiter = limiter
	cfg.ContentType = runtime.ContentTypeJSON // readable in audit logs and captures
	cfg.WarningHandlerWithContext = warningLogger{}
	cfg.WrapTransport = func(rt http.RoundTripper) http.RoundTripper { return withTracing(loggingTransport{rt}) }
	wrapped, err := rest.HTTPWrappersForConfig(cfg, providerkit.LimitResponses(base, providerkit.MaxResponseBytes))
	if err != nil {
		return nil, nil, err
	}

	client, err := newRESTAPI(cfg, &http.Client{Transport: wrapped})
	if err != nil {
		return nil, nil, err
	}
	return client, base.CloseIdleConnections, nil
}

func noProxy(*http.Request) (*url.URL, error) { return nil, nil } // nil means no proxy

// warningLogger sends API server warnings to the call's logger instead of stderr.
type warningLogger struct{}

func (warningLogger) HandleWarningHeaderWithContext(ctx context.Context, code int, _, text string) {
	if code == http.StatusOK || text == "" {
		return
	}
	providers.Logger(ctx).LogAttrs(ctx, providers.LevelDetail, "kubernetes API server warning",
		slog.String("warning", text))
}

// call runs do with a timeout and freshly read credentials. It retries once after a 401 if the
// credentials have rotated since, and once after an RBAC denial if the server is ready.
func call[T any](
	ctx context.Context, p *Provider, do func(context.Context, api) (T, error),
) (result T, err error) {
	ctx, cancel := context.WithTimeout(ctx, p.callTimeout)
	defer cancel()
	ctx, throttle := withThrottleState(withClientLogger(ctx))
	client, sum, err := p.connection.client(ctx)
	if err != nil {
		return result, err
	}
	result, err = do(ctx, client)
	if apierrors.IsUnauthorized(err) {
		if fresh, freshSum, readErr := p.connection.client(ctx); readErr == nil && freshSum != sum {
			client = fresh
			result, err = do(ctx, client)
		}
	}
	if isRBACDenial(err) {
		if notReady := checkReady(ctx, client); notReady != nil {
			return result, providerkit.Transientf("the API server is not ready (%v) and may not have loaded RBAC rules: %w",
				notReady, err)
		}
		result, err = do(ctx, client)
	}
	if err != nil {
		return result, throttle.wrap(err)
	}
	return result, nil
}

// withHint appends advice to certificate errors.
func withHint(err error) error {
	if hint := certificateHint(err); hint != "" {
		return fmt.Errorf("%w (%s)", err, hint)
	}
	return err
}
