package gcp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/http"
	"slices"
	"sync"

	"cloud.google.com/go/auth"
	"cloud.google.com/go/auth/credentials"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// oauthScope is broad; IAM roles restrict what a token can do.
const oauthScope = "https://www.googleapis.com/auth/cloud-platform"

const maxKeyBytes = 64 << 10

// tokenSource reads the credential file on every request, so a new login or a rotated or late-mounted file
// takes effect immediately.
type tokenSource struct {
	file     string
	disabled bool
	client   *http.Client // fetches tokens
	mu       sync.Mutex
	digest   [sha256.Size]byte // of the file that cached was parsed from
	cached   *auth.Credentials
}

// credentialError means that a request was not sent because no token was available.
type credentialError struct {
	error
	reason string // for the provider check
}

func (n *credentialError) Unwrap() error { return n.error }

func newTokenSource(s settings, base http.RoundTripper) *tokenSource {
	return &tokenSource{
		file: s.CredentialsFile, disabled: s.InsecureNoAuthentication,
		client: &http.Client{Transport: base, Timeout: s.callTimeout},
	}
}

// loadKey reads the configured file before the first request, so that there is a key to keep if the file is damaged
// in between. It rejects an invalid file, so that a reload keeps the previous provider. A missing file is allowed,
// because it may be mounted later.
func (t *tokenSource) loadKey(ctx context.Context) error {
	if t.file == "" {
		return nil
	}
	_, err := t.current(ctx)
	if class, _ := providerkit.ExplicitClass(err); class == providers.ErrPermanent {
		return err
	}
	return nil
}

// authorize returns a copy of r with an Authorization header. Its errors contain no secrets.
func (t *tokenSource) authorize(r *http.Request) (*http.Request, error) {
	if t.disabled {
		return r, nil
	}
	ctx := r.Context()
	creds, err := t.current(ctx)
	if err != nil {
		return nil, &credentialError{err, providers.ReasonUnauthorized}
	}
	token, err := creds.Token(ctx)
	if err != nil {
		return nil, t.tokenError(ctx, creds, err)
	}
	r = r.Clone(ctx)
	r.Header.Set("Authorization", token.Type+" "+token.Value)
	if project, err := creds.QuotaProjectID(ctx); err == nil && project != "" {
		r.Header.Set("X-Goog-User-Project", project)
	}
	return r, nil
}

// current returns the credentials to use. If the file becomes invalid, the last valid credentials stay in use.
// They are forgotten when the file is removed, so an invalid file that replaces a missing one is an error.
func (t *tokenSource) current(ctx context.Context) (*auth.Credentials, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.file == "" {
		return t.defaultCredentials()
	}
	content, err := readKey(t.file)
	if errors.Is(err, fs.ErrNotExist) {
		t.cached = nil
	}
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(content)
	if t.cached != nil && sum == t.digest {
		return t.cached, nil
	}
	creds, err := parseKey(content, t.client)
	switch {
	case err == nil:
		t.cached = creds
		t.digest = sum
	case t.cached == nil:
		return nil, providerkit.Permanentf("credentialsFile: %q %w", t.file, err)
	default:
		providers.Logger(ctx).LogAttrs(ctx, slog.LevelWarn, "gcp credentials are invalid; using the previous ones",
			slog.String("credentialsFile", t.file), slog.String("error", err.Error()))
	}
	return t.cached, nil
}

// defaultCredentials finds application default credentials, and does so again when their file has changed. Failures
// are not cached, because the metadata server may start late.
func (t *tokenSource) defaultCredentials() (*auth.Credentials, error) {
	var content []byte
	if file := defaultFile(); file != "" {
		content, _ = readKey(file) // DetectDefault decides what an unreadable file means
	}
	sum := sha256.Sum256(content)
	if t.cached != nil && sum == t.digest {
		return t.cached, nil
	}

	creds, err := credentials.DetectDefault(t.options())
	switch {
	case err == nil:
		t.cached = creds
		t.digest = sum
	case t.cached == nil:
		return nil, providerkit.Transientf("application default credentials were not found: run %q, "+
			"set credentialsFile, or give the worker an identity", loginCommand)
	}
	return t.cached, nil
}

// dropLoginToken makes the next request fetch a new token, if the credentials are a person's login.
func (t *tokenSource) dropLoginToken() (dropped bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.cached == nil || renewalCommand(t.cached) == "" {
		return false
	}
	clear(t.digest[:])
	return true
}

func (t *tokenSource) options() *credentials.DetectOptions { return detectOptions(t.client) }

func detectOptions(client *http.Client) *credentials.DetectOptions {
	return &credentials.DetectOptions{
		Scopes: []string{oauthScope}, UseSelfSignedJWT: true, Client: client, Logger: slog.New(slog.DiscardHandler),
		DisableAsyncRefresh: true, // a refresh must not outlive its request
	}
}

// readKey reads a credential file. Errors are Transient, because the file may be mounted later.
// A file that is too large has no content, which parseKey refuses.
func readKey(path string) ([]byte, error) {
	content, err := limitfile.Read(path, maxKeyBytes)
	if err != nil && !limitfile.IsTooLarge(err) {
		return nil, providerkit.Transientf("credentialsFile: %q cannot be read: %w", path, stripPath(err))
	}
	return plaintext.Decode(content), nil
}

// stripPath unwraps a PathError for messages that already name the file.
func stripPath(err error) error {
	if e, ok := errors.AsType[*fs.PathError](err); ok {
		return e.Err
	}
	return err
}

// credentialTypes returns the types accepted in credentialsFile.
func credentialTypes() []credentials.CredType {
	return []credentials.CredType{
		credentials.ServiceAccount, credentials.ExternalAccount,
		credentials.ImpersonatedServiceAccount, credentials.AuthorizedUser,
	}
}

// parseKey parses a credential file. Its errors never quote the content.
func parseKey(content []byte, client *http.Client) (*auth.Credentials, error) {
	var head struct {
		Type       credentials.CredType `json:"type"`
		PrivateKey string               `json:"private_key"`
	}
	if json.Unmarshal(bytes.TrimSpace(content), &head) != nil {
		return nil, fmt.Errorf("is not a valid JSON credential file of at most %s", limitfile.Size(maxKeyBytes))
	}
	if !slices.Contains(credentialTypes(), head.Type) {
		return nil, fmt.Errorf("has an unsupported credential type; use one of %v", credentialTypes())
	}
	if head.Type == credentials.ServiceAccount && !isPrivateKey(head.PrivateKey) {
		return nil, errors.New("is not a valid service account key: private_key cannot be parsed")
	}
	creds, err := credentials.NewCredentialsFromJSON(head.Type, content, detectOptions(client))
	if err != nil {
		return nil, fmt.Errorf("is not a valid %s credential: a field is missing or invalid", head.Type)
	}
	return creds, nil
}
