//go:build tools

package runbooks_test

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// authGate fronts a fake Compute Engine and rejects requests not signed with an accepted key.
type authGate struct {
	cloud    *gcefake.Server
	mu       sync.Mutex
	accepted []string
	last     string // key ID of the latest request
}

func newAuthGate() *authGate {
	return &authGate{cloud: gcefake.New(gcefake.Options{}), accepted: []string{"first"}}
}

func (g *authGate) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key := keyID(r)
	g.mu.Lock()
	g.last = key
	allowed := slices.Contains(g.accepted, key)
	g.mu.Unlock()
	if !allowed {
		w.Header().Set("Content-Type", "application/json; charset=UTF-8")
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = w.Write([]byte(`{"error": {"code": 401, "message": "Request had invalid authentication credentials.",` +
			` "errors": [{"domain": "global", "reason": "authError"}], "status": "UNAUTHENTICATED"}}`))
		return
	}
	g.cloud.ServeHTTP(w, r)
}

func (g *authGate) accept(keys ...string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.accepted = keys
}

func (g *authGate) lastKey() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.last
}

// keyID returns the "kid" header of the request's self-signed JWT.
func keyID(r *http.Request) string {
	token, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	head, _, _ := strings.Cut(token, ".")
	raw, _ := base64.RawURLEncoding.DecodeString(head)
	var fields struct {
		Kid string `json:"kid"`
	}
	_ = json.Unmarshal(raw, &fields) // an empty ID is rejected
	return fields.Kid
}

// serviceAccount returns the contents of a new service account key file.
func serviceAccount(t *testing.T, id string) string {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	der, err := x509.MarshalPKCS8PrivateKey(key)
	require.NoError(t, err)
	text, err := json.Marshal(map[string]string{
		"type": "service_account", "project_id": gcefake.CapturedProject, "private_key_id": id,
		"private_key":  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
		"client_email": "fleet@example.iam.gserviceaccount.com", "client_id": "1",
		"token_uri": "https://oauth2.googleapis.com/token",
	})
	require.NoError(t, err)
	return string(text)
}

func (f *fixture) kubeconfig(token string) string {
	f.T.Helper()
	text, err := clientcmd.Write(*f.kubernetes.Kubeconfig(token))
	require.NoError(f.T, err)
	return string(text)
}

func sha256Hex(text string) string {
	digest := sha256.Sum256([]byte(text))
	return hex.EncodeToString(digest[:])
}
