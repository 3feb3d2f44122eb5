// Package auth authenticates API requests by token or browser session, and enforces scopes
// and per-token limits. An API without tokens admits only the Unix user who runs it.
package auth

import (
	"context"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"
	"golang.org/x/time/rate"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/fleetview"
)

// PollInterval is how often Run checks for changed tokens.
const PollInterval = 2 * time.Second

// grantKey stores the grant in the echo.Context, even if the request is then refused.
const grantKey = "egressfleet.grant"

// Where a request has its token, as named in error messages.
const (
	fromHeader = "Authorization header"
	fromQuery  = "query"
)

var errNoToken = problem.Unauthenticated.New("a token is required: send it as Authorization: Bearer TOKEN")

// Keys looks up tokens and sessions. *access.File implements it.
type Keys interface {
	// Find returns a token's grant, or nil.
	Find(token string) *access.Grant
	// Seal returns the session of a known token as the value of a cookie.
	Seal(session access.Session) string
	// Resume returns the grant and the content of a sealed session. The grant is nil if the session is invalid.
	Resume(sealed string, now time.Time) (*access.Grant, access.Session)
	// Look reloads the tokens and revokes the grants that changed. It is called periodically.
	Look()
}

// Authenticator identifies the sender of each request.
type Authenticator struct {
	keys         Keys
	users        Users
	clock        fleetview.Clock
	installation string
	logouts      *Logouts
	logins       *rate.Limiter
}

// Options are the dependencies of an Authenticator.
type Options struct {
	// Keys is nil if no token is required. Whoever passes RequireOwner then gets full access.
	Keys  Keys
	Users Users
	Clock fleetview.Clock
	// Installation tells this fleet's sessions from those of another fleet that has the same token.
	Installation string
	// Logouts is nil for a port without a login, which accepts no sessions.
	Logouts *Logouts
}

// New returns an Authenticator.
func New(opts Options) *Authenticator {
	return &Authenticator{
		keys:         opts.Keys,
		users:        opts.Users,
		clock:        opts.Clock,
		installation: opts.Installation,
		logouts:      opts.Logouts,
		logins:       rate.NewLimiter(loginRate, loginBurst),
	}
}

// Enabled reports whether tokens are required.
func (a *Authenticator) Enabled() bool { return a.keys != nil }

// Run polls the tokens until ctx is done, so that revoking one ends its open requests.
func (a *Authenticator) Run(ctx context.Context) {
	if !a.Enabled() {
		return
	}
	ticks, stop := a.clock.Ticker(PollInterval)
	defer stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
			a.keys.Look()
		}
	}
}

// Authenticate is middleware that adds the sender's grant to the request context. If tokens
// are required, even an unknown path gets a 401 without one.
func (a *Authenticator) Authenticate(next echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		if isPublic(c.Path()) {
			return next(c)
		}
		from, err := a.admit(c)
		if err != nil {
			return err
		}
		c.Set(grantKey, from.grant)
		ctx := access.With(c.Request().Context(), from.grant)
		ctx = withToken(ctx, from.token)

		staysOpen := c.Path() == request.EventsPath || c.QueryParam("wait") != ""
		if from.session != nil && staysOpen {
			var release func()
			ctx, release = a.duringSession(ctx, *from.session)
			defer release()
		}
		c.SetRequest(c.Request().WithContext(ctx))
		return next(c)
	}
}

// isPublic reports whether a route needs no API token. The codec has its own tokens.
func isPublic(route string) bool {
	return isHealthCheck(route) || route == loginPath || strings.HasPrefix(route, "/codec/")
}

// isHealthCheck reports whether a route is for monitors, which run as other users. It says nothing about the fleet.
func isHealthCheck(route string) bool { return route == "/healthz" || route == "/readyz" }

// sender is who has sent a request.
type sender struct {
	grant   *access.Grant
	token   string   // for Forward; empty if the request has none, or has it in the query
	session *session // nil unless the token came in a cookie
}

func (a *Authenticator) admit(c *echo.Context) (sender, error) {
	if !a.Enabled() {
		if c.Path() != "" { // an unknown path stays a 404
			if err := checkLocal(c.Request()); err != nil {
				return sender{}, err
			}
		}
		return sender{grant: access.Everything()}, nil
	}

	from, err := a.identify(c)
	if err != nil {
		return sender{}, err
	}
	c.Set(grantKey, from.grant)
	if from.session != nil {
		if err := checkSameOrigin(c.Request()); err != nil {
			return sender{}, err
		}
	}
	if wait := from.grant.Take(a.clock.Now()); wait > 0 {
		c.Response().Header().Set(echo.HeaderRetryAfter, strconv.Itoa(int(math.Ceil(wait.Seconds()))))
		return sender{}, problem.TooManyRequests.New("token " + from.grant.Name + " exceeded its rate limit; see Retry-After")
	}
	return from, nil
}

// identify finds the request's token in its header, or else in its query, or else in a session.
func (a *Authenticator) identify(c *echo.Context) (sender, error) {
	r := c.Request()
	if header := r.Header.Values(echo.HeaderAuthorization); len(header) > 0 {
		scheme, token, _ := strings.Cut(header[0], " ")
		if len(header) > 1 || !strings.EqualFold(scheme, "Bearer") {
			return sender{}, problem.Unauthenticated.New("send exactly one Authorization header, as Bearer TOKEN")
		}
		token = strings.TrimSpace(token)
		grant, err := a.find(token, fromHeader)
		return sender{grant: grant, token: token}, err
	}

	token := r.URL.Query().Get(request.TokenParameter)
	if token != "" && strings.HasPrefix(c.Path(), request.DiscoveryPath) {
		grant, err := a.find(token, fromQuery)
		return sender{grant: grant}, err
	}

	if a.logouts == nil {
		return sender{}, errNoToken
	}
	sessions, err := a.sessionsOf(c)
	if err != nil {
		return sender{}, err
	}
	first := sessions[0]
	return sender{grant: first.grant, token: first.Token, session: &first}, nil
}

func (a *Authenticator) find(token, source string) (*access.Grant, error) {
	if token == "" {
		return nil, errNoToken
	}
	grant := a.keys.Find(token)
	switch {
	case grant == nil:
		return nil, problem.Unauthenticated.New("unknown token in the " + source)
	case source == fromQuery && !grant.Only(access.ScopeDiscovery):
		return nil, problem.Forbidden.New(
			"a token in the query must have only the discovery scope, because URLs get logged and shared")
	default:
		return grant, nil
	}
}

// Identity returns the sender's grant, or nil, for logging and display. The request may
// still have been refused; use access.Of to authorise.
func Identity(c *echo.Context) *access.Grant {
	grant, _ := c.Get(grantKey).(*access.Grant)
	return grant
}

// Require returns middleware that checks the token's scope and the namespace in the path.
// The gateway scope also opens the routes for reports, statistics and the latest requests.
func Require(scope access.Scope) echo.MiddlewareFunc {
	return func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			grant := access.Of(c.Request().Context())
			openToGateway := c.Path() == request.ReportPath || c.Path() == request.SitesPath ||
				c.Path() == request.RequestsPath
			allowedAsGateway := openToGateway && grant.May(access.ScopeGateway)
			if !grant.May(scope) && !allowedAsGateway {
				return problem.Forbidden.New(fmt.Sprintf("token %s lacks the %s scope", grant.Name, scope))
			}
			if namespace := c.Param("namespace"); namespace != "" && !grant.Enters(namespace) {
				return problem.Forbidden.ForField("metadata.namespace", namespace, "is not allowed for token "+grant.Name)
			}
			return next(c)
		}
	}
}
