package digitalocean_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/digitalocean/godo"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

const (
	teamPoll  = 5 * time.Second
	teamPolls = 60
)

func TestTeamTest_PassesAgainstTheFake(t *testing.T) {
	t.Parallel()
	// The tags come later than one Create waits for them.
	f := newFixture(t, dofake.Options{
		BootTime: time.Minute, TagDelay: 40 * time.Second, FirewallDelay: 30 * time.Second, DeleteTime: 40 * time.Second,
	})
	t.Run("lifecycle", func(t *testing.T) {
		setClock := func(p *digitalocean.Provider) { p.SetClock(f.clock.now, f.clock.sleep) }
		testTeam(t, f.cfg, setClock, func() { f.clock.advance(teamPoll) })
	})
	require.Empty(t, f.Resources())
	require.Zero(t, f.PasswordMails())
}

// team is a DigitalOcean team, seen through a provider of a new installation and through the SDK.
type team struct {
	t     *testing.T
	p     *digitalocean.Provider
	api   *godo.Client
	req   providers.CreateRequest
	pause func() // lets teamPoll pass
}

// testTeam is the body of TestRealTeam. It takes one Droplet through its life.
func testTeam(t *testing.T, cfg digitalocean.Config, setUp func(*digitalocean.Provider), pause func()) {
	ctx, installation := t.Context(), "it-"+strings.ToLower(rand.Text()[:8])
	open := func() *digitalocean.Provider {
		p, err := digitalocean.New(ctx, providerName, installation, cfg)
		require.NoError(t, err)
		setUp(p)
		t.Cleanup(func() { require.NoError(t, p.Close()) })
		return p
	}
	req := providers.CreateRequest{
		Name: providers.NameFromUID(installation), UID: installation, Attempt: 1, Installation: installation, Port: port,
		Owner: "integration/test", SpecMark: strings.Repeat(`{"a":1}`, 60), CloudInit: []byte("#cloud-config\n"),
	}
	t.Logf("the Droplet is named %s; its tags and the SSH key have %s in their names", req.Name, installation)
	a := team{t, open(), newClient(t, cfg), req, pause}
	status := a.p.Check(ctx)[0]
	require.True(t, status.Ready, status.Message)
	require.Positive(t, status.Left["requests"])
	require.Positive(t, status.Left["droplets"])
	t.Cleanup(a.cleanUp)

	id := a.create(a.p)
	require.Equal(t, id, a.create(open()), "after a restart")
	var inst *providers.Instance
	a.retry("the Droplet runs", func() (_ bool, err error) {
		inst, err = a.p.Get(ctx, id)
		require.False(t, providers.IsCreateFailed(err), err)
		return err == nil && inst.State == providers.StateRunning, err
	})
	require.Equal(t, req.SpecMark, inst.SpecMark)
	listed, err := a.p.ListByTag(ctx)
	require.NoError(t, err)
	require.Equal(t, []providers.Instance{*inst}, listed)
	tags := a.requireProtected()

	a.retry("the Droplet is deleted", func() (bool, error) { return true, a.p.Delete(ctx, id) })
	require.NoError(t, a.p.Delete(ctx, id))
	_, err = open().Get(ctx, id)
	require.ErrorIs(t, err, providers.ErrNotFound)
	for _, tag := range tags {
		_, _, err := a.api.Tags.Get(ctx, tag)
		require.ErrorContains(t, err, " 404 ", tag)
	}
}

func (a team) create(p *digitalocean.Provider) (id string) {
	a.retry("the Droplet is created", func() (_ bool, err error) {
		id, err = p.Create(a.t.Context(), a.req)
		return true, err
	})
	return id
}

// requireProtected checks the assumptions about names and firewalls, and returns the Droplet's mark tags.
func (a team) requireProtected() []string {
	droplets, _, err := a.api.Droplets.ListByName(a.t.Context(), a.req.Name, nil)
	require.NoError(a.t, err)
	require.Len(a.t, droplets, 1)
	firewalls, _, err := a.api.Firewalls.ListByDroplet(a.t.Context(), droplets[0].ID, nil)
	require.NoError(a.t, err)
	require.Len(a.t, firewalls, 1)
	require.Empty(a.t, firewalls[0].PendingChanges)
	require.Len(a.t, firewalls[0].InboundRules, 1)
	require.NotEmpty(a.t, firewalls[0].OutboundRules)
	marks := slices.DeleteFunc(droplets[0].Tags, func(tag string) bool { return !strings.Contains(tag, a.req.Name) })
	require.NotEmpty(a.t, marks)
	return marks
}

// retry calls try until it is done without an error. Like the workflow, it gives up on a permanent one.
func (a team) retry(what string, try func() (done bool, err error)) {
	a.t.Helper()
	for polls := 0; ; polls++ {
		done, err := try()
		if done && err == nil {
			return
		}
		require.NotErrorIs(a.t, err, providers.ErrPermanent, "expected that %s", what)
		require.Less(a.t, polls, teamPolls, "expected that %s; the last error was %v", what, err)
		a.pause()
	}
}

// cleanUp finds the Droplets by name, so that it also deletes one that never got its tags.
func (a team) cleanUp() {
	ctx := context.WithoutCancel(a.t.Context())
	a.retry("nothing of the installation "+a.req.Installation+" is left", func() (bool, error) {
		droplets, _, err := a.api.Droplets.ListByName(ctx, a.req.Name, nil)
		for _, d := range droplets {
			err = errors.Join(err, a.p.Delete(ctx, fmt.Sprintf("droplets/%d/%s", d.ID, d.Name)))
		}
		left, pruneErr := a.p.PruneShared(ctx)
		return len(droplets)+len(left) == 0, errors.Join(err, pruneErr)
	})
}
