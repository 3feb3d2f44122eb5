package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/egressfleet/egressfleet/activities/secrets"
	"github.com/egressfleet/egressfleet/api/fleet/status"
	"github.com/egressfleet/egressfleet/api/internal/auth"
	"github.com/egressfleet/egressfleet/api/internal/rest"
	"github.com/egressfleet/egressfleet/api/internal/sitesapi"
	"github.com/egressfleet/egressfleet/api/internal/web"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/fleetview"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
	"github.com/egressfleet/egressfleet/internal/pooluse"
)

// Fleet is the part of *fleet.Client that a Server uses.
type Fleet interface {
	rest.Fleet
	web.Fleet
	fleetview.Source
	// UsePool wakes a Pool or keeps it awake. A deleted Pool is not an error.
	UsePool(ctx context.Context, namespace, name string) error
}

// Keys looks up tokens and browser sessions. *access.File implements it.
type Keys interface {
	auth.Keys
}

// Clock abstracts time for tests.
type Clock interface {
	Now() time.Time
	// Ticker behaves like time.NewTicker.
	Ticker(period time.Duration) (ticks <-chan time.Time, stop func())
}

// Options configures a Server. The zero value is valid.
type Options struct {
	Logger *slog.Logger // nil discards logs
	Clock  Clock        // nil uses the system clock
	Limits Limits       // a zero field takes its default
	// Providers, if set, returns this process's providers, or false if it has no providers file.
	// It must not block.
	Providers func() (v1.ProviderList, bool)
	// Secrets, if set, holds the secrets that the workers read. The page checks a new Pool's references against it.
	Secrets *secrets.Store
	// Keys authenticates requests. If it is nil, no token is required, and only this process's Unix user and root are
	// admitted.
	Keys Keys
	// Installation is the fleet's name. A browser session works only on the servers that have the same one.
	Installation string
	// StateDir, if set, is where the server remembers logouts across a restart.
	StateDir string
	// TLS, if set, makes Run serve HTTPS.
	TLS *tls.Config
	// WorkflowURL, if set, returns a proxy's link to the Temporal Web UI.
	WorkflowURL func(namespace, name string) string
	// PoolWorkflowURL is WorkflowURL for a Pool.
	PoolWorkflowURL func(namespace, name string) string
	// GatewayURL, if set, is the scheme, host and port of the gateway that the page shows. An
	// unspecified address, such as 0.0.0.0, stands for the host of the page.
	GatewayURL *url.URL
	// Codec, if set, serves /codec/*. It must do its own authentication.
	Codec http.Handler
	// Traces, if set, receives request spans.
	Traces trace.TracerProvider
	// Metrics, if set, registers the fleet and discovery gauges.
	Metrics prometheus.Registerer
	// Feedback is the policy for client reports. The zero value is feedback.DefaultPolicy.
	Feedback feedbackmsg.Policy
	// Process, if set, returns the problems that this process knows about itself, for /v1/status.
	Process func(context.Context) status.Process
	// FeedbackMetrics may be nil. It must not be shared between servers.
	FeedbackMetrics *feedback.Metrics

	// GatewayPeers are the host:port of the gateways whose traffic New's routes add to that of Statistics. A name
	// stands for all its addresses. Each gateway is sent the caller's own token.
	GatewayPeers []string
	// GatewayCertificateFile, if set, means that GatewayPeers have TLS. It holds their certificate, or its CA.
	GatewayCertificateFile string

	// The remaining fields connect the server to a gateway in the same process.

	// View, if set, replaces the server's own view. The caller runs it and registers its metrics,
	// so Metrics, Feedback and FeedbackMetrics are unused.
	View *fleetview.View
	// PoolUse, if set, records the use of the Pools in View. The caller runs it.
	PoolUse *pooluse.Reporter
	// Sessions, if set, returns the exit to which the gateway has pinned a sticky id.
	Sessions func(grant *access.Grant, id string) (exit, egressIP string, ok bool)
	// Signs, if set, reports whether the gateway signs a token's requests to a host. A report then bans no exit.
	Signs func(grant *access.Grant, host string) bool
	// Runs, if set, returns the runs that use the gateway, oldest first. It must not block.
	Runs func() []v1.Run
	// List, if set, is the gateway's proxy list.
	List *proxylist.File
	// Statistics, if set, is the source of /v1/sites, and counts the reports that are accepted.
	Statistics sitesapi.Gateway
	// GatewayAddress is the host:port by which responses name that gateway.
	GatewayAddress string
	// GatewayID tells that gateway from every other, and from its own earlier runs. It consists of letters and digits,
	// and must be the same for New and NewReportHandler. The default is random.
	GatewayID string
	// LastChecks, if set, gives NewReportHandler the providers' prices. New asks its Fleet instead.
	LastChecks func(ctx context.Context) (time.Time, map[string]v1.ProviderCheck, error)

	// users is not exported, so that only this package's tests, whose requests have no socket, can replace it.
	users auth.Users
}

// Limits bounds the time and size of requests. Each comment gives the default.
type Limits struct {
	Handler    time.Duration // deadline of the request context; 10 s
	ReadHeader time.Duration // 5 s
	Read       time.Duration // headers and body; 10 s
	// Write runs from the end of the headers to the end of the response, so it must cover Read
	// and Handler; 30 s.
	Write       time.Duration
	Idle        time.Duration // keep-alive timeout; 2 min
	Shutdown    time.Duration // grace period for requests in flight; 15 s
	HeaderBytes int           // 16 KiB; net/http responds 431 above it
	BodyBytes   int64         // 1 MiB
}

const (
	defaultHandlerTimeout    = 10 * time.Second
	defaultReadHeaderTimeout = 5 * time.Second
	defaultReadTimeout       = 10 * time.Second
	defaultWriteTimeout      = 30 * time.Second
	defaultIdleTimeout       = 2 * time.Minute
	defaultShutdownTimeout   = 15 * time.Second // longer than the handler timeout
	defaultHeaderBytes       = 16 << 10
	defaultBodyBytes         = 1 << 20
)

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = fleetview.SystemClock{}
	}
	if o.Providers == nil {
		o.Providers = func() (v1.ProviderList, bool) { return v1.ProviderList{}, false }
	}
	if o.Traces == nil {
		o.Traces = noop.NewTracerProvider()
	}
	if o.users == nil {
		o.users = auth.SystemUsers{}
	}
	o.GatewayAddress = cmp.Or(o.GatewayAddress, "localhost")
	o.GatewayID = cmp.Or(o.GatewayID, rand.Text())
	o.Limits = o.Limits.withDefaults()
	return o
}

func (l Limits) withDefaults() Limits {
	return Limits{
		Handler:     cmp.Or(l.Handler, defaultHandlerTimeout),
		ReadHeader:  cmp.Or(l.ReadHeader, defaultReadHeaderTimeout),
		Read:        cmp.Or(l.Read, defaultReadTimeout),
		Write:       cmp.Or(l.Write, defaultWriteTimeout),
		Idle:        cmp.Or(l.Idle, defaultIdleTimeout),
		Shutdown:    cmp.Or(l.Shutdown, defaultShutdownTimeout),
		HeaderBytes: cmp.Or(l.HeaderBytes, defaultHeaderBytes),
		BodyBytes:   cmp.Or(l.BodyBytes, defaultBodyBytes),
	}
}
