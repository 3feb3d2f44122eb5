package temporal

import (
	"context"
	"crypto/rand"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/base/localhost"
	"github.com/egressfleet/egressfleet/internal/base/peer"
	"github.com/egressfleet/egressfleet/starter/internal/env"
	"github.com/egressfleet/egressfleet/starter/internal/sockets"
)

// This file serves Temporal's Web UI to the fleet's owner, and to whoever has an admin token. It serves neither other
// users, nor the web pages that the owner visits or crawls.
//
// The server has the UI on a port of its own, which requires a secret. The port that users open has a reverse proxy,
// which checks each request and adds the secret.

// tools/temporal has the same names.
const (
	envUISecret    = "EGRESSFLEET_UI_SECRET" //nolint:gosec // the name of a variable
	uiSecretHeader = "Egressfleet-Ui-Secret" //nolint:gosec // the name of a header
)

const readHeaderTimeout = 10 * time.Second

// WebUI leads to the UI of whichever server is running. It is safe for concurrent use.
type WebUI struct {
	secret string

	mu         sync.Mutex
	port       int // 0 until the first server starts
	tokensFile string
}

// NewWebUI returns a WebUI that admits only the owner.
func NewWebUI() *WebUI { return &WebUI{secret: rand.Text()} }

// AdmitTokens lets other users log in with the admin tokens of a file, in place of those of an earlier call. The path
// may be empty.
func (u *WebUI) AdmitTokens(path string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.tokensFile = path
}

// choosePort picks a free port for a server that is about to start.
func (u *WebUI) choosePort(ctx context.Context) (int, error) {
	port, err := sockets.FreePort(ctx)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.port = port
	return port, err
}

func (u *WebUI) backend() *url.URL {
	u.mu.Lock()
	defer u.mu.Unlock()
	return &url.URL{Scheme: "http", Host: net.JoinHostPort(env.Loopback, strconv.Itoa(u.port))}
}

// Serve forwards the requests on l that it admits, until stop is called.
func (u *WebUI) Serve(l net.Listener) (stop func()) {
	transport := &http.Transport{
		// While the server is down, another user could take its port.
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return peer.DialOwn(ctx, address)
		},
		DisableCompression: true,
		IdleConnTimeout:    time.Minute,
	}
	discard := log.New(io.Discard, "", 0)
	proxy := &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(u.backend())
			r.Out.Host = r.In.Host
			r.Out.Header.Del("Authorization")
			r.Out.Header.Set(uiSecretHeader, u.secret)
		},
		Transport: transport,
		ErrorLog:  discard,
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			http.Error(w, "Temporal is not running yet; try again in a moment", http.StatusServiceUnavailable)
		},
	}
	server := &http.Server{
		Handler:           localhost.Guard(u.requireOwnerOrAdmin(requireOwnPage(proxy))),
		ConnContext:       peer.Remember,
		ReadHeaderTimeout: readHeaderTimeout,
		ErrorLog:          discard,
	}
	go server.Serve(l) //nolint:errcheck // it ends with Close
	return func() {
		_ = server.Close()
		_ = l.Close() // Serve may not have started yet
		transport.CloseIdleConnections()
	}
}

// requireOwnerOrAdmin takes a token as the password of the browser's own prompt. Unlike a cookie, that is not sent to
// the other ports of a host, which may be other users'.
func (u *WebUI) requireOwnerOrAdmin(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		u.mu.Lock()
		tokensFile := u.tokensFile
		u.mu.Unlock()

		refusal := peer.CheckRequest(r)
		switch {
		case refusal == nil || hasAdminToken(r, tokensFile):
			next.ServeHTTP(w, r)
		case tokensFile == "":
			http.Error(w, refusal.Error(), http.StatusForbidden)
		default:
			w.Header().Set("WWW-Authenticate", `Basic realm="egressfleet"`)
			http.Error(w, refusal.Error()+"; log in with any name, and with an admin token of the fleet as the password",
				http.StatusUnauthorized)
		}
	})
}

// hasAdminToken reads the file each time, so that a token ends as soon as it is revoked. The UI shows and changes every
// workflow, so a token with any restriction does not open it.
func hasAdminToken(r *http.Request, tokensFile string) bool {
	_, token, _ := r.BasicAuth()
	if token == "" || tokensFile == "" {
		return false
	}
	tokens, err := access.Open(tokensFile, nil, nil)
	if err != nil {
		return false
	}
	grant := tokens.Find(token)
	return grant != nil && grant.May(access.ScopeAdmin) && grant.SeesEverything()
}

// requireOwnPage keeps the UI's API for the UI's own pages. Another site could post to it through the owner's browser,
// or redirect the owner's crawler to it. No page can set this header.
func requireOwnPage(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/api/") && r.Header.Get("Sec-Fetch-Site") != "same-origin" {
			http.Error(w, "only the Web UI's own pages may call its API; a script can use the temporal CLI",
				http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
