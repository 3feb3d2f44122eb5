package aws_test

import (
	"context"
	"crypto/rand"
	"net/http"
	"net/http/httptest"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// fixtures maps each provider under test to its fixture.
type fixtures struct{ sync.Map }

func (m *fixtures) add(f *fixture) providers.Provider {
	m.Store(f.Provider, f)
	return f.Provider
}

func (m *fixtures) of(p providers.Provider) *fixture {
	f, _ := m.Load(p)
	return f.(*fixture)
}

func TestContract(t *testing.T) {
	t.Parallel()
	m := new(fixtures)
	lab := m.resourceHooks()
	m.addFaultHooks(&lab)
	m.addStateHooks(&lab)
	providertest.Suite{
		New: func(t *testing.T) providers.Provider {
			return m.add(newFixture(t, twoRegions, func(c *aws.Config) {
				if t.Name() == "TestContract/StalledCallIsGivenUp" {
					c.CallTimeout = "1s"
				}
			}))
		},
		Installation: installation,
		Name:         providerName,
		Request:      func(_ *testing.T, req *providers.CreateRequest) { req.Placement.Region = region },
		Secrets:      []string{ec2fake.SecretKey, ec2fake.AccessKey},
		Checker:      true,
		Inventory:    true,
		ListsState:   true,
		Lab:          lab,
		PromptWithin: 15 * time.Second, // shorter than the call timeout
		Poll:         5 * time.Millisecond,
	}.Run(t)
}

func tagsOf(req providers.CreateRequest) map[string]string {
	return map[string]string{
		"proxy-operator-name": req.Name, providers.MarkManaged: providers.MarkManagedYes,
		providers.MarkUID: req.UID, providers.MarkInstallation: req.Installation,
	}
}

func (m *fixtures) resourceHooks() providertest.Lab {
	return providertest.Lab{
		Reopen: func(_ *testing.T, p providers.Provider) providers.Provider {
			return m.add(m.of(p).reopen(installation))
		},
		Neighbour: func(_ *testing.T, p providers.Provider, installation string) providers.Provider {
			return m.add(m.of(p).reopen(installation))
		},
		Plant: func(_ *testing.T, p providers.Provider) []string {
			foreign := newRequest()
			foreign.Installation = "elsewhere"
			return []string{
				region + "/unnamed." + m.of(p).cloud.AddInstance(nil),
				region + "/" + foreign.Name + "." + m.of(p).cloud.AddInstance(tagsOf(foreign)),
			}
		},
		Squat: func(_ *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
			tags := tagsOf(req)
			delete(tags, missing)
			m.of(p).cloud.AddInstance(tags)
		},
		Orphan: func(_ *testing.T, p providers.Provider, req providers.CreateRequest) {
			m.of(p).cloud.AddVolume(tagsOf(req), time.Hour)
		},
		Leftovers: func(_ *testing.T, p providers.Provider, uid string) []string {
			return m.of(p).cloud.Tagged(providers.MarkUID, uid)
		},
		Delivered: func(_ *testing.T, p providers.Provider, _ string) []byte { return m.of(p).only().UserData },
		Backend: func(_ *testing.T, p providers.Provider, observe func(context.Context)) {
			m.of(p).ObserveRequests(observe)
		},
		MaxCloudInit: 16384,
		CallWithin:   15 * time.Second,
	}
}

// loseLaunchResponses lets launches succeed, but closes the connection instead of responding.
func (f *fixture) loseLaunchResponses() (restore func()) {
	return f.intercept(calls("RunInstances"), func(w http.ResponseWriter, r *http.Request) {
		recorder := httptest.NewRecorder()
		f.cloud.Faults.Next.ServeHTTP(recorder, r)
		if recorder.Code == http.StatusOK {
			disconnect(w, r)
		}
		w.WriteHeader(recorder.Code)
		_, _ = recorder.Body.WriteTo(w)
	})
}

func (m *fixtures) addFaultHooks(lab *providertest.Lab) {
	lab.Break = func(_ *testing.T, p providers.Provider) func() { return m.of(p).cloud.Faults.Break() }
	lab.Stall = func(_ *testing.T, p providers.Provider) func() { return m.of(p).cloud.Faults.Stall() }
	lab.HalfWay = func(_ *testing.T, p providers.Provider) func() { return m.of(p).loseLaunchResponses() }
	lab.Part = &providertest.Part{
		Name:  otherRegion,
		Place: func(req *providers.CreateRequest) { req.Placement.Region = otherRegion },
		Cut: func(_ *testing.T, p providers.Provider) func() {
			return m.of(p).intercept(inRegion(otherRegion), disconnect)
		},
	}
	lab.Confuse = func(_ *testing.T, p providers.Provider) func() {
		return m.of(p).cloud.Faults.Intercept(respond(http.StatusNotFound, "InvalidAMIID.NotFound", "No such image"))
	}
	lab.Throttle = func(_ *testing.T, p providers.Provider) func() {
		return m.of(p).cloud.Faults.Intercept(ec2fake.Throttled().ServeHTTP)
	}
	lab.Refuse = func(_ *testing.T, p providers.Provider) func() {
		m.of(p).cloud.SetAccessKey("revoked")
		return func() { m.of(p).cloud.SetAccessKey(ec2fake.AccessKey) }
	}
	lab.Mount = func(t *testing.T, p providers.Provider, c providertest.Credential) {
		cloud := m.of(p).cloud
		switch c {
		case providertest.CredentialMissing:
			require.NoError(t, os.Remove(cloud.CredentialsFile))
		case providertest.CredentialUnreadable:
			require.NoError(t, os.WriteFile(cloud.CredentialsFile, []byte("not a credentials file"), 0o600))
		case providertest.CredentialRotated:
			key := rand.Text()
			cloud.SetAccessKey(key)
			require.NoError(t, os.WriteFile(cloud.CredentialsFile, ec2fake.Credentials("default", key), 0o600))
		}
	}
}

func (m *fixtures) addStateHooks(lab *providertest.Lab) {
	lab.Exhaust = func(_ *testing.T, p providers.Provider) func() {
		m.of(p).cloud.SetInstanceLimit(0)
		return func() { m.of(p).cloud.SetInstanceLimit(-1) }
	}
	lab.Silence = func(_ *testing.T, p providers.Provider) func() {
		m.of(p).cloud.WithholdAddresses(true)
		return func() { m.of(p).cloud.WithholdAddresses(false) }
	}
	lab.Lag = func(_ *testing.T, p providers.Provider) func() {
		m.of(p).cloud.SetLag(5)
		return func() { m.of(p).cloud.SetLag(1) }
	}
	lab.DeleteBetweenPages = func(_ *testing.T, p providers.Provider, ids []string) func() {
		var remove []string
		for _, id := range ids {
			remove = append(remove, instanceID(id))
		}
		m.of(p).cloud.SetPaging(2, remove...)
		return func() { m.of(p).cloud.SetPaging(0) }
	}
	lab.FailLate = func(_ *testing.T, p providers.Provider, class providers.Class) {
		m.of(p).cloud.FailNextLaunch(map[providers.Class]string{
			providers.ErrQuotaExceeded: "Server.InsufficientInstanceCapacity",
			providers.ErrTransient:     "Server.InternalError",
			providers.ErrPermanent:     "Client.InvalidSnapshot.NotFound",
		}[class])
	}
	lab.PowerOff = func(_ *testing.T, p providers.Provider, id string) {
		m.of(p).cloud.SetState(instanceID(id), "stopped")
	}
	lab.Odd = func(_ *testing.T, p providers.Provider, id string) {
		m.of(p).cloud.SetState(instanceID(id), "migrating")
	}
}
