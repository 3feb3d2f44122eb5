package server_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/access"
	"github.com/egressfleet/egressfleet/api/server"
)

func TestTokenSites_LimitReportsAndUnpause(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	text := fmt.Sprintf("tokens: [{name: shop, sha256: %x, scopes: [admin], sites: [shop.test]}]",
		sha256.Sum256([]byte(secretOf("shop"))))
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	g := sampleGateway()
	_, opts := gatewayOptions(t)
	opts.Statistics = g
	opts.Keys = keys
	h := server.NewReportHandler(opts.View.Bans(), opts)

	for target, body := range map[string]string{
		"/v1/sites/unpause":    `{"site": %q}`,
		"/v1/discovery/report": `{"sticky": "bought", "domain": %q, "kind": "rateLimited"}`,
	} {
		for host, want := range map[string]int{"WWW.shop.test": http.StatusOK, "news.test": http.StatusForbidden} {
			r := httptest.NewRequestWithContext(t.Context(), "POST", target, strings.NewReader(fmt.Sprintf(body, host)))
			r.Header.Set("Content-Type", "application/json")
			r.Header.Set("Authorization", "Bearer "+secretOf("shop"))
			resp := httptest.NewRecorder()
			h.ServeHTTP(resp, r)
			require.Equal(t, want, resp.Code, "%s %s: %s", target, host, resp.Body)
		}
	}
	require.Equal(t, []string{"www.shop.test"}, g.unpaused)
	require.Len(t, g.reports, 1)
}
