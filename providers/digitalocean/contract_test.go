package digitalocean_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

func TestContract(t *testing.T) {
	t.Parallel()
	var fixtures sync.Map
	of := func(p providers.Provider) *fixture {
		f, _ := fixtures.Load(p)
		return f.(*fixture)
	}
	lab := providertest.Lab{MaxCloudInit: 64 << 10, CallWithin: 10 * time.Second}
	addInspection(&lab, of)
	addFaults(&lab, of)
	providertest.Suite{
		New: func(t *testing.T) providers.Provider {
			f := newContractFixture(t)
			f.p.WrapTransport(func(next http.RoundTripper) http.RoundTripper { return finishCreates{next} })
			fixtures.Store(f.p, f)
			return f.p
		},
		Name: providerName, Installation: installation, Secrets: []string{contractToken},
		Checker: true, Inventory: true, ListsState: true, Lab: lab, Poll: time.Millisecond,
		PromptWithin: 10 * time.Second,
	}.Run(t)
}

const contractToken = "dummy-token-of-the-conformance-suite"

// newContractFixture returns a team that applies everything late. The suite polls in real time, so each
// request moves the team's clock.
func newContractFixture(t *testing.T) (f *fixture) {
	f = newFixture(t, dofake.Options{
		Token: contractToken, BootTime: 20 * time.Second, TagDelay: 3 * time.Second, FirewallDelay: 20 * time.Second,
		DeleteTime: 3 * time.Second, Observe: func(dofake.Exchange) { f.clock.advance(time.Second) },
	})
	return f
}

// finishCreates lets the fake API finish a create before its caller learns that the call was cut off.
//
// The retry waits a minute for the Droplet of such a request, but on the fake clock, where that takes milliseconds.
// On a busy machine, the request could otherwise arrive after that minute, and make a second Droplet.
// TestCreate_UnknownOutcomeMakesOneDroplet has a request that is late by the fake clock.
type finishCreates struct{ next http.RoundTripper }

func (p finishCreates) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	if !isCreate(r) || ctx.Err() != nil {
		return p.next.RoundTrip(r)
	}
	response, err := p.next.RoundTrip(r.WithContext(context.WithoutCancel(ctx)))
	if err == nil && ctx.Err() != nil {
		_ = response.Body.Close()
		return nil, ctx.Err()
	}
	return response, err
}

func addInspection(lab *providertest.Lab, of func(providers.Provider) *fixture) {
	lab.Reopen = func(_ *testing.T, p providers.Provider) providers.Provider { return of(p).open(installation) }
	lab.Neighbour = func(_ *testing.T, p providers.Provider, other string) providers.Provider { return of(p).open(other) }
	lab.Plant = func(_ *testing.T, p providers.Provider) []string {
		foreign := request("foreign")
		foreign.Installation = "elsewhere"
		return []string{
			fmt.Sprintf("droplets/%d/unmarked", of(p).Plant("unmarked")),
			fmt.Sprintf("droplets/%d/foreign", of(p).Plant("foreign", digitalocean.MarkTags(foreign)...)),
		}
	}
	lab.Squat = func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
		require.Equal(t, providers.MarkUID, missing, "the other marks are the prefix of every tag")
		req.UID = ""
		of(p).Plant(req.Name, digitalocean.MarkTags(req)...)
	}
	lab.Leftovers = func(_ *testing.T, p providers.Provider, uid string) []string {
		return slices.DeleteFunc(of(p).Resources(), func(r string) bool {
			return !strings.Contains(r, providers.NameFromUID(uid))
		})
	}
	lab.Delivered = func(_ *testing.T, p providers.Provider, id string) []byte {
		return []byte(of(p).Spec(path.Base(id)).Delivered())
	}
	lab.Backend = func(_ *testing.T, p providers.Provider, observe func(context.Context)) {
		of(p).p.ObserveRequests(observe)
	}
	lab.PowerOff = func(_ *testing.T, p providers.Provider, id string) { of(p).SetStatus(path.Base(id), "off") }
	lab.Odd = func(_ *testing.T, p providers.Provider, id string) { of(p).SetStatus(path.Base(id), "archive") }
	lab.Mount = func(t *testing.T, p providers.Provider, c providertest.Credential) {
		switch f := of(p); c {
		case providertest.CredentialMissing:
			require.NoError(t, os.Remove(f.TokenFile))
		case providertest.CredentialUnreadable:
			require.NoError(t, os.WriteFile(f.TokenFile, []byte("not a\ntoken"), 0o600))
		case providertest.CredentialRotated:
			require.NoError(t, os.WriteFile(f.TokenFile, []byte(f.RotateToken()), 0o600))
		}
	}
}

func addFaults(lab *providertest.Lab, of func(providers.Provider) *fixture) {
	lab.Break = func(_ *testing.T, p providers.Provider) func() { return of(p).Faults.Break() }
	lab.Stall = func(t *testing.T, p providers.Provider) func() {
		release := of(p).Faults.Stall()
		if !strings.HasSuffix(t.Name(), "/StalledCallIsGivenUp") {
			return release
		}
		// Only stalled calls get the short timeout, which others could exceed on a busy machine.
		of(p).p.SetCallTimeout(10 * time.Millisecond)
		return func() { release(); of(p).p.SetCallTimeout(time.Minute) }
	}
	lab.HalfWay = func(_ *testing.T, p providers.Provider) func() { return of(p).loseCreateResponses() }
	lab.Refuse = func(_ *testing.T, p providers.Provider) func() {
		return of(p).Reject(http.StatusUnauthorized, "unauthorized", "Unable to authenticate "+contractToken)
	}
	lab.Confuse = func(_ *testing.T, p providers.Provider) func() {
		return of(p).Reject(http.StatusNotFound, "not_found", "route not found")
	}
	lab.Exhaust = func(_ *testing.T, p providers.Provider) func() {
		of(p).SetInstanceLimit(0)
		return func() { of(p).SetInstanceLimit(-1) }
	}
	lab.Throttle = func(_ *testing.T, p providers.Provider) func() {
		of(p).SetBudget(0)
		return func() { of(p).clock.advance(time.Hour) }
	}
	lab.DeleteBetweenPages = func(_ *testing.T, p providers.Provider, ids []string) func() {
		var names []string
		for _, id := range ids {
			names = append(names, path.Base(id))
		}
		return of(p).DeleteBetweenPages(names)
	}
	lab.Lag = func(_ *testing.T, p providers.Provider) func() { return of(p).LagNames(15 * time.Second) }
	lab.Silence = func(_ *testing.T, p providers.Provider) func() { return of(p).WithholdAddresses() }
	// An errored action has no reason.
	lab.LateClasses = []providers.Class{providers.ErrTransient}
	lab.FailLate = func(_ *testing.T, p providers.Provider, _ providers.Class) { of(p).FailNext(dofake.Failure{}) }
}
