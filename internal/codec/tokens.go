package codec

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/internal/base/reload"
)

const (
	loginPath      = PathPrefix + "/login"
	cookieName     = "egressfleet_codec"
	cookieLifetime = 12 * time.Hour
	maxFormBytes   = 4 << 10
	maxTokensBytes = 1 << 20
)

// tokenFile authenticates requests. The file is read on every request, so revocation is
// immediate.
type tokenFile struct {
	file string
	log  *slog.Logger
}

const tokensName = "file of codec.tokensFile" //nolint:gosec // the name of a setting

// TokensFile returns the file of EndpointOptions.TokensFile, to report its faults.
func TokensFile(path string) reload.File { return tokenFile{file: path} }

// State implements reload.File.
func (t tokenFile) State() reload.State {
	_, err := t.read()
	return reload.State{
		Name: tokensName, Err: err, Loss: "the codec server refuses every request",
		Record: reload.Record{Paths: []string{t.file}},
	}
}

// read returns the token hashes. The file has one hexadecimal SHA-256 per line; blank lines and
// # comments are ignored.
func (t tokenFile) read() (sums [][]byte, err error) {
	text, err := limitfile.Read(t.file, maxTokensBytes)
	if err != nil {
		return nil, fmt.Errorf("codec.tokensFile: %w", err)
	}
	lines := bufio.NewScanner(bytes.NewReader(plaintext.Decode(text)))
	for n := 1; lines.Scan(); n++ {
		line, _, _ := strings.Cut(lines.Text(), "#")
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		sum, err := hex.DecodeString(line)
		if err != nil || len(sum) != sha256.Size {
			return nil, fmt.Errorf("codec.tokensFile: %s:%d: is not a SHA-256 of %d hexadecimal digits",
				t.file, n, 2*sha256.Size)
		}
		sums = append(sums, sum)
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("codec.tokensFile: %s: %w", t.file, err)
	}
	if len(sums) == 0 {
		return nil, fmt.Errorf("codec.tokensFile: %s: holds no SHA-256 token hashes", t.file)
	}
	return sums, nil
}

var errNotAllowed = errors.New("no allowed token")

// allow returns nil, errNotAllowed, or an error reading the file. It compares every hash, to
// avoid a timing leak.
func (t tokenFile) allow(token string) error {
	sums, err := t.read()
	if err != nil {
		return err
	}
	sum, found := sha256.Sum256([]byte(token)), 0
	for _, allowed := range sums {
		found |= subtle.ConstantTimeCompare(sum[:], allowed)
	}
	if found == 0 || token == "" {
		return errNotAllowed
	}
	return nil
}

// require is middleware that demands a valid bearer token or cookie.
func (t tokenFile) require(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var err error
		for _, token := range requestTokens(r) {
			if err = t.allow(token); err == nil {
				next.ServeHTTP(w, r)
				return
			}
		}
		t.refuse(w, err)
	})
}

func (t tokenFile) refuse(w http.ResponseWriter, err error) {
	if !errors.Is(err, errNotAllowed) {
		t.log.Error("cannot read codec tokens; rejecting all requests", slog.String("error", err.Error()))
		http.Error(w, "cannot read the tokens file; see the server log", http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("WWW-Authenticate", `Bearer realm="egressfleet codec"`)
	http.Error(w, `an allowed token is required: "Authorization: Bearer TOKEN", or log in at `+loginPath,
		http.StatusUnauthorized)
}

// requestTokens returns the bearer token, which may be empty, and the cookie's token. Both are
// tried, because the Web UI may send its own unrelated bearer token.
func requestTokens(r *http.Request) []string {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") {
		token = ""
	}
	all := []string{token}
	if cookie, err := r.Cookie(cookieName); err == nil {
		all = append(all, cookie.Value)
	}
	return all
}

const loginPage = `<!doctype html>
<html lang="en"><title>egressfleet codec</title>
<h1>Read encrypted payloads</h1>
<form method="post" action="` + loginPath + `">
<p><label>Token <input type="password" name="token" autocomplete="current-password" required autofocus></label>
<button>Log in</button></p>
<p>Then reload the Temporal Web UI. This browser stays logged in for twelve hours.</p>
</form></html>
`

func showLogin(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	// Forbid framing and external resources.
	w.Header().Set("Content-Security-Policy", "default-src 'none'; form-action 'self'; frame-ancestors 'none'")
	_, _ = w.Write([]byte(loginPage))
}

// login stores a valid token in a same-site, HTTP-only cookie.
func (t tokenFile) login(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxFormBytes)
	token := r.PostFormValue("token")
	if err := t.allow(token); err != nil {
		t.refuse(w, err)
		return
	}
	http.SetCookie(w, &http.Cookie{
		Name: cookieName, Value: token, Path: PathPrefix, MaxAge: int(cookieLifetime.Seconds()),
		HttpOnly: true, Secure: true, SameSite: http.SameSiteStrictMode,
	})
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = w.Write([]byte("Logged in. Reload the Temporal Web UI.\n"))
}
