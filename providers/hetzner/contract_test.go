package hetzner_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

func TestContract(t *testing.T) {
	t.Parallel()
	var fixtures sync.Map
	of := func(p providers.Provider) *fixture {
		f, _ := fixtures.Load(p)
		return f.(*fixture)
	}
	lab := providertest.Lab{MaxCloudInit: 32 << 10, CallWithin: 10 * time.Second}
	addInspection(&lab, of)
	addFaults(&lab, of)
	providertest.Suite{
		New: func(t *testing.T) providers.Provider {
			f := newFixtureAt(t, hcloudfake.Options{Token: contractToken}, new(clock))
			fixtures.Store(f.p, f)
			return f.p
		},
		Name: providerName, Installation: installation, Secrets: []string{contractToken},
		Checker: true, Inventory: true, ListsState: true, Lab: lab, Poll: 5 * time.Millisecond,
		PromptWithin: 10 * time.Second,
	}.Run(t)
}

const contractToken = "dummy-token-of-the-conformance-suite"

func addInspection(lab *providertest.Lab, of func(providers.Provider) *fixture) {
	lab.Reopen = func(_ *testing.T, p providers.Provider) providers.Provider { return of(p).open(installation) }
	lab.Neighbour = func(_ *testing.T, p providers.Provider, other string) providers.Provider { return of(p).open(other) }
	lab.Plant = func(_ *testing.T, p providers.Provider) []string {
		foreign := map[string]string{providers.MarkManaged: "true", providers.MarkInstallation: "elsewhere"}
		return []string{
			fmt.Sprintf("servers/%d/unmarked", of(p).Plant("unmarked", nil)),
			fmt.Sprintf("servers/%d/foreign", of(p).Plant("foreign", foreign)),
		}
	}
	lab.Squat = func(_ *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
		labels := map[string]string{
			providers.MarkManaged: "true", providers.MarkInstallation: req.Installation, providers.MarkUID: req.UID,
		}
		delete(labels, missing)
		of(p).Plant(req.Name, labels)
	}
	lab.Leftovers = func(_ *testing.T, p providers.Provider, uid string) []string {
		return slices.DeleteFunc(of(p).Resources(), func(r string) bool {
			return !strings.HasSuffix(r, providers.NameFromUID(uid))
		})
	}
	lab.Delivered = func(_ *testing.T, p providers.Provider, id string) []byte {
		return []byte(of(p).Spec(path.Base(id)).UserData)
	}
	lab.Backend = func(_ *testing.T, p providers.Provider, observe func(context.Context)) {
		of(p).p.ObserveRequests(observe)
	}
	lab.PowerOff = func(_ *testing.T, p providers.Provider, id string) { of(p).SetStatus(path.Base(id), "off") }
	lab.Odd = func(_ *testing.T, p providers.Provider, id string) { of(p).SetStatus(path.Base(id), "unknown") }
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
		return of(p).Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate "+contractToken)
	}
	lab.Confuse = func(_ *testing.T, p providers.Provider) func() {
		return of(p).Reject(http.StatusNotFound, "not_found", "route not found")
	}
	lab.Exhaust = func(_ *testing.T, p providers.Provider) func() {
		of(p).SetInstanceLimit(0)
		return func() { of(p).SetInstanceLimit(-1) }
	}
	lab.Throttle = func(_ *testing.T, p providers.Provider) func() {
		of(p).SetBudget(-600)
		return func() { of(p).clock.advance(time.Hour) }
	}
	lab.DeleteBetweenPages = func(_ *testing.T, p providers.Provider, ids []string) func() {
		var names []string
		for _, id := range ids {
			names = append(names, path.Base(id))
		}
		return of(p).DeleteBetweenPages(names)
	}
	lab.FailLate = func(_ *testing.T, p providers.Provider, class providers.Class) {
		of(p).FailNext(hcloudfake.Failure{Message: "it failed", Code: map[providers.Class]string{
			providers.ErrQuotaExceeded: "resource_unavailable", providers.ErrTransient: "unknown_error",
			providers.ErrPermanent: "invalid_input",
		}[class]})
	}
}

func isCreate(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == "/v1/servers"
}

// loseCreateResponses drops the connection after the API has created a server.
func (f *fixture) loseCreateResponses() (heal func()) {
	return f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		if isCreate(r) {
			f.Faults.Next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		f.Faults.Next.ServeHTTP(w, r)
	})
}
