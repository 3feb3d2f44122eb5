package gateway

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/feedback"
	"github.com/egressfleet/egressfleet/internal/gateway/admission"
	"github.com/egressfleet/egressfleet/internal/gateway/balancer"
	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/internal/gateway/budget"
	"github.com/egressfleet/egressfleet/internal/gateway/ca"
	"github.com/egressfleet/egressfleet/internal/gateway/descriptors"
	"github.com/egressfleet/egressfleet/internal/gateway/peering"
	"github.com/egressfleet/egressfleet/internal/gateway/proxylist"
	"github.com/egressfleet/egressfleet/internal/gateway/siterule"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
	"github.com/egressfleet/egressfleet/internal/pooluse"
)

// Options configures a Gateway. Bans, Limits and Logger are required.
type Options struct {
	View  balancer.View     // nil without Temporal
	Pools *pooluse.Reporter // nil without Temporal
	List  *proxylist.File   // nil without an upstream list
	Bans  *feedback.Store
	// HurryView, if set, asks for an early refresh of View and Pools. It must not block.
	HurryView func()
	// Ledger counts the bytes of budgets. If it is nil, the gateway has one of its own.
	Ledger *budget.Ledger
	Peers  *peering.Group // nil without gateway.peers
	// Directory, if set, checks the published keys of Settings.Identity.
	Directory *botauth.Watch

	// Tokens authenticates clients. If it is nil, every loopback client that Run's listener yields is served.
	Tokens  *access.File
	Sources []Source
	// AlwaysChallenge answers 407 to an HTTP client without a login, even if it needs none.
	AlwaysChallenge bool

	// ReadLogin reads the secret that holds a fleet proxy's login. It is required with View.
	ReadLogin func(v1.SecretRef) (user, password string, err error)
	// EarlierLogin, if not nil, returns what a secret held when it had a proxy's status.loginDigest.
	EarlierLogin func(ref v1.SecretRef, digest string) (user, password string, known bool)
	// Probe, if set, requests a health check of a fleet proxy. Calls are sequential,
	// rate-limited and off the request path.
	Probe func(ctx context.Context, namespace, name string) error
	// ExtendDrain, if set, tells a draining member that a response still flows through it. Calls are concurrent and off
	// the request path.
	ExtendDrain func(ctx context.Context, member v1.Proxy) error
	// HealthTarget, if set, is the host:port to which list entries are probed in the background. An exit that may have
	// lost its network is checked against it too.
	HealthTarget string

	// Settings are in force until the first call of Reconfigure.
	Settings

	// Descriptors is the process's limit on open files, of which the gateway leaves some free.
	Descriptors descriptors.Limit

	TLS                 *tls.Config // nil serves plain TCP
	AllowPrivateTargets target.Filter
	AccessLog           bool
	Logger              *slog.Logger
	Metrics             prometheus.Registerer
}

// Settings are the options that can change while a Gateway runs.
type Settings struct {
	Sites  siterule.Rules
	Limits Limits
	// Agent is the product token that selects a group of robots.txt. If it is empty, the group for * applies.
	Agent string
	// UserAgent, if set, is the User-Agent of the gateway's own requests.
	UserAgent string
	// Identity signs the requests to sites whose rule has sign. It is nil if none has.
	Identity *botauth.Identity
	Budgets  []budget.Budget
	// SharedRate makes each rate a limit for all peers together.
	SharedRate bool
	// SpareConnections keeps connections ready at the fleet's busy proxies, and SparesAtList at busy list entries.
	SpareConnections, SparesAtList bool
	// CA signs the certificates of intercepted tunnels. If it is nil, clients cannot ask for interception.
	CA *ca.Issuer
	// SiteRoots verifies the sites of intercepted tunnels. If it is nil, the system's roots do.
	SiteRoots *x509.CertPool
}

// Source gives a token's permissions to clients in Prefix that send no password.
type Source struct {
	Prefix netip.Prefix
	Token  string // the token's name
}

// Limits bounds a Gateway's resources. Start from DefaultLimits.
type Limits struct {
	admission.Limits

	MaxHeaderBytes int
	MaxSessions    int // pinned sticky ids

	HeaderTimeout    time.Duration // for a client's headers or handshake; a run's clients get IdleTimeout
	AttemptTimeout   time.Duration // for one upstream to open a tunnel
	IdleTimeout      time.Duration
	HalfCloseTimeout time.Duration // replaces IdleTimeout once one side of a tunnel has closed
	MaxTunnelAge     time.Duration // after which a tunnel is closed between requests; 0 is unlimited
	SessionTimeout   time.Duration // how long an unused sticky id stays pinned
	MaxStale         time.Duration // age at which the fleet view is no longer used
	ShutdownGrace    time.Duration
}

// DefaultLimits returns the limits of an unconfigured gateway.
func DefaultLimits() Limits {
	return Limits{
		Limits: admission.Limits{
			MaxConnections: 10_000,
			MaxSites:       120_000,
			WakeTimeout:    30 * time.Second,
			SiteWait:       2 * time.Minute,
		},
		MaxHeaderBytes:   64 << 10,
		MaxSessions:      100_000,
		HeaderTimeout:    10 * time.Second,
		AttemptTimeout:   10 * time.Second,
		IdleTimeout:      5 * time.Minute,
		HalfCloseTimeout: 30 * time.Second,
		SessionTimeout:   30 * time.Minute,
		MaxStale:         time.Hour,
		ShutdownGrace:    30 * time.Second,
	}
}

// firstLoginReader returns a function that gives the login with which to try a proxy first. That is the one that its
// instance was created with, which differs from the secret's if that has been edited since.
func firstLoginReader(opts Options, readLogin func(v1.SecretRef) *basicauth.Login) balancer.LoginReader {
	return func(ref v1.SecretRef, digest string) *basicauth.Login {
		if opts.EarlierLogin != nil && digest != "" {
			if user, password, known := opts.EarlierLogin(ref, digest); known {
				return &basicauth.Login{User: user, Password: password}
			}
		}
		return readLogin(ref)
	}
}

// loginReader returns opts.ReadLogin as a function that logs its failures, and then returns nil.
func loginReader(opts Options) func(v1.SecretRef) *basicauth.Login {
	sometimes := rate.Sometimes{Interval: time.Minute}
	return func(ref v1.SecretRef) *basicauth.Login {
		user, password, err := opts.ReadLogin(ref)
		if err != nil {
			sometimes.Do(func() { opts.Logger.Error("cannot read an upstream login", slog.String("error", err.Error())) })
			return nil
		}
		return &basicauth.Login{User: user, Password: password}
	}
}
