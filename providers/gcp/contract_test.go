package gcp_test

import (
	"encoding/base64"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/providertest"
)

// fixtures maps each provider under test to its fixture.
type fixtures struct{ byProvider sync.Map }

func (m *fixtures) open(t *testing.T) providers.Provider {
	f := newFixture(t)
	m.byProvider.Store(f.Provider, f)
	return f.Provider
}

func (m *fixtures) lookup(t *testing.T, p providers.Provider) *fixture {
	t.Helper()
	f, ok := m.byProvider.Load(p)
	require.True(t, ok)
	return f.(*fixture)
}

// The Prepare rows are skipped, because Create has no prerequisites to fetch.
func TestContract(t *testing.T) {
	t.Parallel()
	m := new(fixtures)
	providertest.Suite{
		New:          m.open,
		Installation: installation,
		Name:         providerName,
		Request: func(_ *testing.T, req *providers.CreateRequest) {
			req.Placement = providers.Placement{Zone: zoneA}
		},
		Secrets:    []string{strings.ReplaceAll(privateKey(), "\n", "\\n")[40:120], "first-of-the-keys"},
		Checker:    true,
		Inventory:  true,
		ListsState: true,
		Lab:        m.hooks(),

		PromptWithin: waitTimeout, // shorter than the call timeout
	}.Run(t)
}

// hooks lets the conformance suite control the fake backend.
func (m *fixtures) hooks() providertest.Lab {
	var keys atomic.Int64
	return providertest.Lab{
		Reopen: func(t *testing.T, p providers.Provider) providers.Provider {
			other := m.lookup(t, p).reopen(installation)
			m.byProvider.Store(other, m.lookup(t, p))
			return other
		},
		Neighbour: func(t *testing.T, p providers.Provider, installation string) providers.Provider {
			return m.lookup(t, p).reopen(installation)
		},
		Plant: func(t *testing.T, p providers.Provider) []string { return m.lookup(t, p).addForeignInstances() },
		Squat: func(t *testing.T, p providers.Provider, req providers.CreateRequest, missing string) {
			m.lookup(t, p).addInstanceWithoutMark(req, missing)
		},
		Orphan: func(t *testing.T, p providers.Provider, req providers.CreateRequest) {
			m.lookup(t, p).addOrphanDisk(req)
		},
		Leftovers: func(t *testing.T, p providers.Provider, uid string) []string {
			return m.lookup(t, p).leftovers(uid)
		},
		Delivered:    func(t *testing.T, p providers.Provider, id string) []byte { return m.lookup(t, p).userData(id) },
		MaxCloudInit: gcp.MaxUserData, MaxBinaryCloudInit: gcp.MaxBinaryUserData,
		Backend: gcp.WatchRequests,
		Break: func(t *testing.T, p providers.Provider) func() {
			return m.lookup(t, p).gateway.override(dropConnection)
		},
		Stall: m.stall,
		HalfWay: func(t *testing.T, p providers.Provider) func() {
			return m.lookup(t, p).cloud.Inject(gcefake.Fault{Method: "instances.insert", After: true, Drop: true})
		},
		Part: &providertest.Part{
			Name:  "zones/" + zoneB,
			Place: func(req *providers.CreateRequest) { req.Placement = providers.Placement{Zone: zoneB} },
			Cut:   func(t *testing.T, p providers.Provider) func() { return m.lookup(t, p).cloud.Zone(zoneB).CutOff() },
		},
		Mount: func(t *testing.T, p providers.Provider, c providertest.Credential) {
			m.lookup(t, p).setCredential(c, time.Now().Format("key-150405.000000000")+string(rune('a'+keys.Add(1)%26)))
		},
		Refuse: func(t *testing.T, p providers.Provider) func() { return m.lookup(t, p).gateway.override(unauthorized) },
		Exhaust: func(t *testing.T, p providers.Provider) func() {
			return m.lookup(t, p).cloud.Zone(zoneA).Stockout(gcefake.SoldOutLate)
		},
		Throttle: func(t *testing.T, p providers.Provider) func() {
			return m.lookup(t, p).cloud.Inject(gcefake.Fault{Answer: gcefake.Captured("get-403-rateLimit-per-minute")})
		},
		Confuse: func(t *testing.T, p providers.Provider) func() { return m.lookup(t, p).gateway.override(htmlNotFound) },
		Lag:     func(t *testing.T, p providers.Provider) func() { return m.lookup(t, p).delayReads() },
		FailLate: func(t *testing.T, p providers.Provider, class providers.Class) {
			m.lookup(t, p).cloud.FailLate(gcefake.Late{Times: 1, Failure: lateFailure(class)})
		},
		PowerOff: func(t *testing.T, p providers.Provider, id string) { m.lookup(t, p).machine(id).PowerOff() },
		Odd: func(t *testing.T, p providers.Provider, id string) {
			m.lookup(t, p).machine(id).State("HIBERNATING_2030")
		},
		CallWithin: waitTimeout,
	}
}

// stall blocks every request. Only the row that waits for the call timeout gets a short
// one, so that no successful call has to beat it.
func (m *fixtures) stall(t *testing.T, p providers.Provider) func() {
	t.Helper()
	release := m.lookup(t, p).gateway.stall()
	if !strings.HasSuffix(t.Name(), "/StalledCallIsGivenUp") {
		return release
	}
	restore := gcp.SetCallTimeout(p, 50*time.Millisecond)
	return func() { restore(); release() }
}

func lateFailure(class providers.Class) gcefake.Failure {
	name := map[providers.Class]string{
		providers.ErrQuotaExceeded: "op-quota", providers.ErrTransient: "op-internal",
		providers.ErrPermanent: "op-org-policy",
	}[class]
	return gcefake.Failed(name, project, zoneA, "it")
}

// addForeignInstances adds two unmanaged instances and one of another installation.
func (f *fixture) addForeignInstances() []string {
	f.Helper()
	var ids []string
	for _, drop := range []string{"all", providers.MarkManaged, providers.MarkInstallation} {
		req := request()
		msg := gcp.Build(f.T, f.Provider, req, zoneA)
		switch drop {
		case "all":
			msg.Labels, msg.Metadata = map[string]string{"team": "web"}, nil
		case providers.MarkManaged:
			msg.Labels[drop] = "yes"
		default:
			msg.Labels[drop] = "elsewhere"
		}
		f.cloud.Plant(gcefake.Place{Zone: zoneA, Name: req.Name}, msg)
		ids = append(ids, "zones/"+zoneA+"/instances/"+req.Name)
	}
	return ids
}

func (f *fixture) addInstanceWithoutMark(req providers.CreateRequest, missing string) {
	f.Helper()
	msg := gcp.Build(f.T, f.Provider, req, zoneA)
	delete(msg.Labels, missing)
	f.cloud.Plant(gcefake.Place{Zone: zoneA, Name: req.Name}, msg)
}

// addOrphanDisk adds an unattached disk that is one hour old.
func (f *fixture) addOrphanDisk(req providers.CreateRequest) {
	f.Helper()
	params := gcp.Build(f.T, f.Provider, req, zoneA).GetDisks()[0].GetInitializeParams()
	f.cloud.PlantDisk(gcefake.Place{Zone: zoneA, Name: req.Name}, &computepb.Disk{
		Labels: params.GetLabels(), Description: params.Description,
		CreationTimestamp: proto.String(time.Now().Add(-time.Hour).Format(time.RFC3339)),
	})
}

func (f *fixture) leftovers(uid string) (left []string) {
	name := providers.NameFromUID(uid)
	for _, i := range f.cloud.Instances() {
		if i.GetName() == name {
			left = append(left, i.GetSelfLink())
		}
	}
	for _, d := range f.cloud.Disks() {
		if d.GetName() == name {
			left = append(left, d.GetSelfLink())
		}
	}
	return left
}

// userData returns the user-data as cloud-init would decode it.
func (f *fixture) userData(id string) []byte {
	f.Helper()
	text, ok := f.machine(id).Guest("user-data")
	require.True(f, ok)
	if encoding, _ := f.machine(id).Guest("user-data-encoding"); encoding == "base64" {
		raw, err := base64.StdEncoding.DecodeString(text)
		require.NoError(f, err)
		return raw
	}
	return []byte(text)
}

func (f *fixture) setCredential(c providertest.Credential, next string) {
	f.Helper()
	switch c {
	case providertest.CredentialMissing:
		f.removeKey()
	case providertest.CredentialUnreadable:
		f.writeKey("{ not a key")
	case providertest.CredentialRotated:
		f.gateway.acceptOnly(next)
		f.writeKey(keyFile(f.T, next))
	}
}

func (f *fixture) delayReads() (restore func()) {
	slow := defaultPace()
	slow.GetLag, slow.ListLag = 20*step, 30*step
	f.cloud.SetPace(slow)
	return func() { f.cloud.SetPace(defaultPace()) }
}
