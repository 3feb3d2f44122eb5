package hetzner_test

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/hetzner"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestAccountTest_PassesAgainstTheFake(t *testing.T) {
	t.Parallel()
	f := newFixtureAt(t, hcloudfake.Options{}, new(clock))
	t.Run("lifecycle", func(t *testing.T) { testAccount(t, f.cfg, time.Millisecond) })
	require.Empty(t, f.Resources())
}

func newClient(t *testing.T, cfg hetzner.Config) *hcloud.Client {
	t.Helper()
	token, err := os.ReadFile(cfg.CredentialsFile)
	require.NoError(t, err)
	return hcloud.NewClient(hcloud.WithEndpoint(cfg.Endpoint), hcloud.WithToken(strings.TrimSpace(string(token))))
}

// account is a project, seen through a provider of a new installation and through the SDK.
type account struct {
	t        *testing.T
	p        *hetzner.Provider
	api      *hcloud.Client
	selector hcloud.ListOpts
	poll     time.Duration
}

// testAccount is the body of TestRealProject. It takes one server through its life.
func testAccount(t *testing.T, cfg hetzner.Config, poll time.Duration) {
	ctx, installation := t.Context(), "it-"+strings.ToLower(rand.Text()[:8])
	t.Logf("resources have the label %s=%s", providers.MarkInstallation, installation)
	p, err := hetzner.New(ctx, providerName, installation, cfg)
	require.NoError(t, err)
	selector := hcloud.ListOpts{LabelSelector: providers.MarkInstallation + "=" + installation}
	a := account{t, p, newClient(t, cfg), selector, poll}
	t.Cleanup(a.cleanUp)
	status := p.Check(ctx)[0]
	require.True(t, status.Ready, status.Message)
	require.Positive(t, status.Left["requests"])

	req := providers.CreateRequest{
		Name: providers.NameFromUID(installation), UID: installation, Attempt: 1, Installation: installation, Port: port,
		Owner: "integration/test", SpecMark: strings.Repeat(`{"a":1}`, 60), CloudInit: []byte("#cloud-config\n"),
	}
	id, err := p.Create(ctx, req)
	require.NoError(t, err)
	again, err := p.Create(ctx, req)
	require.NoError(t, err)
	require.Equal(t, id, again)
	var inst *providers.Instance
	a.wait(ctx, "the server runs", func() bool {
		inst, err = p.Get(ctx, id)
		require.NoError(t, err)
		require.NotEqual(t, providers.StateStopped, inst.State, inst.Reason)
		return inst.State == providers.StateRunning
	})
	require.Equal(t, req.SpecMark, inst.SpecMark)
	listed, err := p.ListByTag(ctx)
	require.NoError(t, err)
	require.Equal(t, []providers.Instance{*inst}, listed)
	a.requireAttached(req.Name, inst.IP)

	require.NoError(t, p.Delete(ctx, id))
	require.NoError(t, p.Delete(ctx, id))
	restarted, err := hetzner.New(ctx, providerName, installation, cfg)
	require.NoError(t, err)
	defer restarted.Close()
	a.wait(ctx, "the server and its Primary IP are gone", func() bool {
		_, getErr := restarted.Get(ctx, id)
		ip, _, err := a.api.PrimaryIP.GetByIP(ctx, inst.IP)
		return errors.Is(getErr, providers.ErrNotFound) && err == nil && ip == nil
	})
}

// requireAttached checks the assumptions about firewalls and Primary IPs.
func (a account) requireAttached(name, address string) {
	server, _, err := a.api.Server.GetByName(a.t.Context(), name)
	require.NoError(a.t, err)
	require.Len(a.t, server.PublicNet.Firewalls, 1)
	require.True(a.t, server.PublicNet.IPv6.IsUnspecified())
	ip, _, err := a.api.PrimaryIP.GetByIP(a.t.Context(), address)
	require.NoError(a.t, err)
	require.True(a.t, ip.AutoDelete)
}

func (a account) wait(ctx context.Context, what string, done func() bool) {
	a.t.Helper()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	for !done() {
		select {
		case <-time.After(a.poll):
		case <-ctx.Done():
			require.Fail(a.t, "timed out", "expected that %s", what)
		}
	}
}

func (a account) cleanUp() {
	defer a.p.Close()
	ctx := context.WithoutCancel(a.t.Context())
	a.wait(ctx, "nothing has the label "+a.selector.LabelSelector, func() bool {
		servers, listErr := a.p.ListByTag(ctx)
		for _, server := range servers {
			_ = a.p.Delete(ctx, server.ID)
		}
		firewalls, _, firewallErr := a.api.Firewall.List(ctx, hcloud.FirewallListOpts{ListOpts: a.selector})
		keys, _, keyErr := a.api.SSHKey.List(ctx, hcloud.SSHKeyListOpts{ListOpts: a.selector})
		return errors.Join(listErr, firewallErr, keyErr) == nil && len(servers)+len(firewalls)+len(keys) == 0
	})
}
