//go:build integration

package gcp_test

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
)

// See docs/internals/real-accounts.md.
const (
	envProject = "EGRESSFLEET_GCP_PROJECT"
	envZone    = "EGRESSFLEET_GCP_ZONE"
	envSource  = "EGRESSFLEET_GCP_SOURCE_RANGE" // this machine's public address as a CIDR
	envKey     = "EGRESSFLEET_GCP_CREDENTIALS"  // optional; else application default credentials
)

// requireEnv fails rather than skips, so that a misconfigured run cannot pass.
func requireEnv(t *testing.T, name string) string {
	t.Helper()
	value := os.Getenv(name)
	require.NotEmpty(t, value, "%s is not set; see docs/internals/real-accounts.md", name)
	return value
}

const (
	bootTimeout  = 10 * time.Minute
	pollInterval = 5 * time.Second
)

// TestRealProject takes one instance through its lifecycle in a real project and checks for
// leaks.
func TestRealProject(t *testing.T) {
	cfg := gcp.Config{
		Project: requireEnv(t, envProject), Zones: []string{requireEnv(t, envZone)}, Firewall: "managed",
		SourceRanges: []string{requireEnv(t, envSource)}, CredentialsFile: os.Getenv(envKey),
	}
	run := "it-" + strconv.FormatInt(time.Now().Unix(), 36)
	p, err := gcp.New(t.Context(), "gcp-real", run, cfg)
	require.NoError(t, err)
	defer func() { require.NoError(t, p.Close()) }()
	for _, s := range p.Check(t.Context()) {
		require.True(t, s.Ready, "%s: %s: %s", s.Target, s.Reason, s.Message)
		t.Logf("%s: %v", s.Target, s.Details)
	}
	login := url.UserPassword("test", rand.Text())
	uid := run + "-" + strings.ToLower(rand.Text())
	req := providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: run, Owner: "default/real",
		SpecMark: "{}", Port: 3128, Placement: providers.Placement{Zone: cfg.Zones[0]},
		CloudInit: []byte(samples.CloudInit(login.String())),
	}
	id, err := p.Create(t.Context(), req)
	defer func() { deleteAndWait(t, p, id) }()
	require.NoError(t, err)
	again, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, id, again)
	found := waitRunning(t, p, id)
	require.Equal(t, uid, found.UID)
	waitProxying(t, &url.URL{Scheme: "http", User: login, Host: found.IP + ":3128"})
	all, err := p.ListByTag(t.Context())
	require.NoError(t, err)
	require.Len(t, all, 1)
	require.Equal(t, id, all[0].ID)
	deleteAndWait(t, p, id)
	inventory, err := p.Inventory(t.Context())
	require.NoError(t, err)
	fmt.Printf("gcp-real: created=1 carried=1 leaked_instances=%d leaked_disks=%d\n",
		len(inventory.Instances), len(inventory.Leftovers))
	require.Empty(t, inventory.Instances)
}

func waitRunning(t *testing.T, p *gcp.Provider, id string) (found providers.Instance) {
	t.Helper()
	require.Eventually(t, func() bool {
		i, err := p.Get(t.Context(), id)
		require.False(t, providers.IsCreateFailed(err), "%v", err)
		if err == nil {
			found = *i
		}
		return err == nil && found.State == providers.StateRunning
	}, bootTimeout, pollInterval)
	return found
}

// waitProxying waits until a request through the proxy succeeds.
func waitProxying(t *testing.T, proxy *url.URL) {
	t.Helper()
	client := &http.Client{Transport: &http.Transport{Proxy: http.ProxyURL(proxy)}, Timeout: pollInterval}
	require.Eventually(t, func() bool {
		resp, err := client.Get("https://www.gstatic.com/generate_204")
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		return resp.StatusCode == http.StatusNoContent
	}, bootTimeout, pollInterval, "check that cloud-init installed the proxy and the firewall allows this machine")
}

// deleteAndWait deletes until Get returns NotFound, which implies that the disk is gone too.
func deleteAndWait(t *testing.T, p *gcp.Provider, id string) {
	t.Helper()
	if id == "" {
		return
	}
	require.NoError(t, p.Delete(t.Context(), id))
	require.Eventually(t, func() bool {
		_, err := p.Get(t.Context(), id)
		if providers.ClassOf(err) == providers.ErrNotFound {
			return true
		}
		_ = p.Delete(t.Context(), id) // a no-op while a delete is running
		return false
	}, bootTimeout, pollInterval)
	require.NoError(t, p.Delete(t.Context(), id))
}
