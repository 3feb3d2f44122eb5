package doctor_test

import (
	"encoding/pem"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestCheck_ComparesThePublishedKeys(t *testing.T) {
	f := newFixture(t, "local")
	key, text, err := botauth.GenerateKey()
	require.NoError(t, err)
	var daysOld atomic.Int64
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		id := botauth.Identity{Origin: "https://" + req.Host, Keys: []botauth.Key{key}}
		created := time.Now().AddDate(0, 0, -int(daysOld.Load()))
		header, body := id.Directory(created, created.AddDate(0, 0, 30))
		maps.Copy(w.Header(), header)
		_, _ = io.WriteString(w, body)
	}))
	defer server.Close()
	f.write("site.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	f.edit(folder.SettingsFile, "gateway:\n",
		"gateway:\n  intercept: {siteCA: site.crt}\n  identity: {keys: [identity.key], directory: '"+server.URL+"'}\n")
	f.requireFindings(providers.FindingFailed, "gateway.identity.keys: identity.key cannot be read")

	f.write("identity.key", string(text))
	require.Contains(t, strings.Join(f.findings(f.check(), providers.FindingOK), "\n"), "matches gateway.identity.keys")
	f.requireFindings(providers.FindingFailed)
	f.requireFindings(providers.FindingWarning)

	daysOld.Store(25)
	require.NoError(t, os.Chmod("identity.key", 0o644))
	f.edit(folder.SettingsFile, `{match: "*",`, `{match: "*", sign: true,`)
	f.requireFindings(providers.FindingWarning, `chmod 600 /\S+/identity.key`, "egressfleet ca create", "expires on")
	daysOld.Store(31)
	f.requireFindings(providers.FindingFailed, "expired on")
}
