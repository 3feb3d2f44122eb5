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
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/server"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
)

// shopToken returns a tokens file whose one token, shop, may do everything, but only for some sites.
func shopToken(t *testing.T, sites string) *access.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	text := fmt.Sprintf("tokens: [{name: shop, sha256: %x, scopes: [admin], sites: [%s]}]",
		sha256.Sum256([]byte(secretOf("shop"))), sites)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	keys, err := access.Open(path, nil, nil)
	require.NoError(t, err)
	return keys
}

func TestTokenSites_LimitWhatItSees(t *testing.T) {
	t.Parallel()
	s, until := bannedFixture(t, "shop.test"), epoch.Add(time.Hour).Unix()
	s.fleet.bans.Bans["news.test"] = map[string]int64{"203.0.113.7": until}
	g := sampleGateway()
	g.requests.Add(&requestlog.Entry{Token: "other", Host: "news.test"})
	s.server = newServer(s.fleet, server.Options{Clock: s.clock, Keys: shopToken(t, "www.shop.test"), Statistics: g})
	s.server.Refresh(t.Context())
	h := s.server.Handler()

	for _, target := range []string{"/", "/sites", "/requests", "/v1/sites", "/v1/requests", "/v1/bans", "/v1/status"} {
		resp := getAs(t, h, "shop", target)
		require.Equal(t, http.StatusOK, resp.Code, target)
		require.NotRegexp(t, `(news|busy|large|denied)\.test`, resp.Body.String(), target)
	}
	require.Contains(t, getAs(t, h, "shop", "/v1/bans").Body.String(), "shop.test", "that ban holds for www too")
	require.Equal(t, http.StatusOK, getAs(t, h, "shop", "/v1/discovery?for=www.shop.test").Code)
	require.Equal(t, http.StatusForbidden, getAs(t, h, "shop", "/v1/discovery?for=news.test").Code)
}

func TestTokenSites_LimitReportsAndUnpause(t *testing.T) {
	t.Parallel()
	g := sampleGateway()
	_, opts := gatewayOptions(t)
	opts.Statistics = g
	opts.Keys = shopToken(t, "shop.test")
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
