package auth

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/internal/base/peer"
)

// Browsers ignore ports for cookies (RFC 6265, section 8.5), so every server on the page's host receives the session,
// and can overwrite it. That has two consequences.
//
// Another user's server on 127.0.0.1 receives it. So a session that begins at a loopback address works only for the
// Unix user who logged in. At any other address, the attribute Secure keeps the cookie from a server that lacks the
// host's certificate. Such a session must not be tied to a user, because a load balancer is a user to the replica on
// its own machine, and none to the others.
//
// A second fleet receives it too. So the cookie's name has the port that the browser sees, and its content names the
// installation. Only a form's Origin is sure to tell that port, since a reverse proxy may rewrite Host. The API
// therefore tries every cookie whose name has the prefix.
const (
	sessionCookiePrefix = "egressfleet_session"
	sessionTTL          = 12 * time.Hour
)

var (
	errSessionOver = problem.Unauthenticated.New("the session is expired or invalid; log in again")
	errNotYours    = problem.Unauthenticated.New(
		"the session works only for the Unix user who logged in, and not through a proxy; log in yourself")
)

// session is a valid access.Session.
type session struct {
	access.Session
	grant *access.Grant
}

// beginSession sets the cookie of a new session.
func (a *Authenticator) beginSession(c *echo.Context, token string) error {
	user := access.AnyUser
	if localhost.IsLoopback(pageAddress(c.Request()).Host) {
		var err error
		user, err = a.userOf(c)
		if err != nil {
			return err
		}
	}

	// The browser is about to forget its previous session, so no later logout could end a copy of that.
	a.endSessions(c)

	sealed := a.keys.Seal(access.Session{
		Token:        token,
		Until:        a.clock.Now().Add(sessionTTL).UTC().Truncate(time.Second),
		ID:           rand.Text(),
		Installation: a.installation,
		User:         user,
	})
	setSessionCookie(c, sealed, int(sessionTTL.Seconds()))
	return nil
}

// endSessions ends the sessions that the request's sender can use.
func (a *Authenticator) endSessions(c *echo.Context) {
	sessions, _ := a.sessionsOf(c) // an error means that there are none
	for _, s := range sessions {
		a.logouts.add(s)
	}
}

// sessionsOf returns the sessions that the request's sender can use, or else why there is none.
func (a *Authenticator) sessionsOf(c *echo.Context) ([]session, error) {
	var usable []session
	var refusal error = errNoToken
	for _, cookie := range c.Cookies() {
		if !strings.HasPrefix(cookie.Name, sessionCookiePrefix) {
			continue
		}
		s, err := a.resume(c, cookie.Value)
		if err != nil {
			refusal = err
			continue
		}
		usable = append(usable, s)
	}
	if len(usable) == 0 {
		return nil, refusal
	}
	return usable, nil
}

func (a *Authenticator) resume(c *echo.Context, sealed string) (session, error) {
	grant, content := a.keys.Resume(sealed, a.clock.Now())
	if grant == nil || content.Installation != a.installation {
		return session{}, errSessionOver
	}
	s := session{Session: content, grant: grant}
	if a.logouts.has(s) {
		return session{}, errSessionOver
	}
	if s.User == access.AnyUser {
		return s, nil
	}

	user, err := a.userOf(c)
	if err != nil {
		return session{}, err
	}
	if user != s.User {
		return session{}, errNotYours
	}
	return s, nil
}

// userOf returns the Unix user who has sent the request, or access.AnyUser if the system knows of none. That is so for
// another machine, for a port that Docker or a virtual machine forwards, and on macOS for every user but the API's own.
func (a *Authenticator) userOf(c *echo.Context) (int, error) {
	uid, err := a.users.RequestUser(c.Request())
	switch {
	case err == nil:
		return uid, nil
	case errors.Is(err, peer.ErrNotDirect), errors.Is(err, peer.ErrUnseen), errors.Is(err, peer.ErrHungUp):
		return access.AnyUser, nil
	default:
		forgetUser(c)
		return 0, fmt.Errorf("%w: %w", problem.Unavailable.New("cannot tell which Unix user has connected; try again"), err)
	}
}

// duringSession returns a context that ends when s expires or is logged out. The caller must call release.
func (a *Authenticator) duringSession(ctx context.Context, s session) (_ context.Context, release func()) {
	ctx, stopTimer := context.WithTimeoutCause(ctx, s.Until.Sub(a.clock.Now()), errSessionOver)
	ctx, cancel := context.WithCancelCause(ctx)
	stopWatching := a.logouts.watch(s, func() { cancel(errSessionOver) })
	return ctx, func() {
		stopWatching()
		cancel(nil)
		stopTimer()
	}
}

// pageAddress returns the host and port at which the browser has opened the page that posts r.
func pageAddress(r *http.Request) *url.URL {
	origin, err := url.Parse(r.Header.Get(echo.HeaderOrigin))
	if err != nil || origin.Host == "" {
		return &url.URL{Host: r.Host}
	}
	return origin
}

// browserKeepsSession reports whether the browser that posts r will accept the session's cookie.
func browserKeepsSession(r *http.Request) bool {
	address := pageAddress(r)
	return address.Scheme != "http" || localhost.IsLoopback(address.Host)
}

func setSessionCookie(c *echo.Context, value string, maxAge int) {
	address := pageAddress(c.Request())
	name := sessionCookiePrefix
	if port := address.Port(); port != "" {
		name += "_" + port
	}
	// Safari discards a Secure cookie from http://127.0.0.1 (WebKit bug 281149). The attribute protects nothing there,
	// because the other browsers send such a cookie over plain HTTP to every loopback port.
	isPlainLoopback := address.Scheme == "http" && localhost.IsLoopback(address.Host)
	c.SetCookie(&http.Cookie{ //nolint:gosec // Secure wherever the cookie could cross a network
		Name: name, Value: value, Path: "/", MaxAge: maxAge,
		HttpOnly: true, Secure: !isPlainLoopback, SameSite: http.SameSiteStrictMode,
	})
}
