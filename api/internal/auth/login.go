package auth

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"html/template"
	"net/http"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/page"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	"github.com/egressfleet/egressfleet/api/internal/response"
	"github.com/egressfleet/egressfleet/internal/access"
)

const (
	loginPath = "/login"
	// Login attempts per second, shared by all clients.
	loginRate, loginBurst = 5, 20
)

//go:embed login.html
var loginHTML string

var loginPage = template.Must(template.New("login").Parse(loginHTML))

// Register adds the login and logout routes if tokens are required.
func (a *Authenticator) Register(e *echo.Echo) {
	if a.Enabled() {
		e.GET(loginPath, ShowLogin)
		e.POST(loginPath, a.login)
		e.POST("/logout", a.logout)
	}
}

// ShowLogin responds with the login form and status 401.
func ShowLogin(c *echo.Context) error { return renderLogin(c, http.StatusUnauthorized, "") }

// login exchanges a token for a session cookie.
func (a *Authenticator) login(c *echo.Context) error {
	r := c.Request()
	if err := checkSameOrigin(r); err != nil {
		return err
	}
	r.Body = http.MaxBytesReader(response.Of(c).ResponseWriter, r.Body, request.MaxFormBytes)
	if !a.logins.AllowN(a.clock.Now(), 1) {
		c.Response().Header().Set(echo.HeaderRetryAfter, "1")
		return renderLogin(c, http.StatusTooManyRequests, "Too many login attempts. Try again in a second.")
	}
	if !browserKeepsSession(r) {
		return renderLogin(c, http.StatusForbidden,
			"A login needs HTTPS or a loopback address. Open this page with https://, or at 127.0.0.1 through an SSH tunnel.")
	}

	token := strings.TrimSpace(r.PostFormValue("token"))
	grant := a.keys.Find(token)
	if grant == nil {
		return renderLogin(c, http.StatusUnauthorized, "Unknown token.")
	}
	c.Set(grantKey, grant)
	if grant.Only(access.ScopeGateway) || grant.Only(access.ScopeSign) {
		return renderLogin(c, http.StatusForbidden, "This token is only for the gateway. Use one with the read scope.")
	}
	if err := a.beginSession(c, token); err != nil {
		return err
	}
	return c.Redirect(http.StatusSeeOther, nextPage(c))
}

func (a *Authenticator) logout(c *echo.Context) error {
	if err := checkSameOrigin(c.Request()); err != nil {
		return err
	}
	a.endSessions(c)
	setSessionCookie(c, "", -1)
	return c.Redirect(http.StatusSeeOther, loginPath)
}

// ShowRefusal responds with status 403 and a page that gives the reason. Unlike the pages' own error page, it needs no
// assets, which this visitor would be refused too.
func ShowRefusal(c *echo.Context, reason string) error {
	return render(c, http.StatusForbidden, loginView{Title: problem.Forbidden.Title, Problem: reason})
}

// loginView is the data of login.html.
type loginView struct {
	Title   string
	Problem string
	Styles  template.CSS

	HasForm bool
	Hours   int    // for which a session lasts
	Next    string // the page that follows the login
	Reload  bool
}

func renderLogin(c *echo.Context, status int, message string) error {
	if status == http.StatusUnauthorized {
		c.Response().Header().Set(echo.HeaderWWWAuthenticate, `Bearer realm="egressfleet"`)
	}
	// Browsers omit the session cookie when following a cross-site link, but send it on reload.
	reload := c.Request().Method == http.MethodGet && c.Request().Header.Get("Sec-Fetch-Site") == "cross-site"
	return render(c, status, loginView{
		Title:   "Log in",
		Problem: message,
		HasForm: true,
		Hours:   int(sessionTTL.Hours()),
		Next:    nextPage(c),
		Reload:  reload,
	})
}

func render(c *echo.Context, status int, view loginView) error {
	// The assets need a token, so this page carries the pages' style sheet, and the policy allows only that.
	styles := page.Assets()["page.css"].Content
	view.Styles = template.CSS(styles) //nolint:gosec // our own embedded file
	sum := sha256.Sum256(styles)

	header := c.Response().Header()
	header.Set(echo.HeaderContentType, echo.MIMETextHTMLCharsetUTF8)
	header.Set(echo.HeaderContentSecurityPolicy, "default-src 'none'; style-src 'sha256-"+
		base64.StdEncoding.EncodeToString(sum[:])+"'; form-action 'self'; frame-ancestors 'none'; base-uri 'none'")
	c.Response().WriteHeader(status)
	return loginPage.Execute(c.Response(), view)
}

// nextPage returns the redirect target after login. It allows only known prefixes, because
// a path such as //example.com would be an open redirect.
func nextPage(c *echo.Context) string {
	next := c.Request().URL.RequestURI()
	if c.Path() == loginPath {
		next = c.Request().PostFormValue("next")
	}
	path, _, _ := strings.Cut(next, "?")
	isList := path == "/" || path == "/sites" || path == "/requests"
	if isList || path == "/docs" || strings.HasPrefix(path, "/proxies/") || strings.HasPrefix(path, "/pools/") {
		return next
	}
	return "/"
}
