package gcp_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/gcp"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// instanceZones returns the zones that hold an instance with this name.
func (f *fixture) instanceZones(name string) (zones []string) {
	for _, i := range f.cloud.Instances() {
		if i.GetName() == name {
			zones = append(zones, i.GetZone()[strings.LastIndex(i.GetZone(), "/")+1:])
		}
	}
	return zones
}

// preferredZone returns the zone that req gets when every zone has capacity.
func preferredZone(t *testing.T, req providers.CreateRequest) string {
	t.Helper()
	f := newFixture(t)
	return placeOf(f.create(req)).Zone
}

func TestCreate_PicksStableZoneInRegion(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request(inRegion)
	id := f.create(req)
	require.Equal(t, id, f.create(req))
	other := f.reopen(installation)
	again, err := other.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, id, again)
	require.Equal(t, preferredZone(t, req), placeOf(id).Zone)
	require.Equal(t, 1, f.cloud.Count("instances.insert"))
}

func TestCreate_TriesNextZoneAfterStockout(t *testing.T) {
	t.Parallel()
	for name, mode := range map[string]gcefake.Stockout{
		"late": gcefake.SoldOutLate, "synchronous": gcefake.SoldOutAtOnce,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			req := request(inRegion)
			preferred := preferredZone(t, req)
			f := newFixture(t)
			restore := f.cloud.Zone(preferred).Stockout(mode)
			pace := defaultPace()
			pace.Pending, pace.Running = 0, 0 // fail before the instance is visible
			f.cloud.SetPace(pace)
			id := f.create(req)
			require.NotEqual(t, preferred, placeOf(id).Zone)
			f.waitRunning(id)
			require.Equal(t, []string{placeOf(id).Zone}, f.instanceZones(req.Name))

			restore()
			req.Attempt++
			require.Equal(t, id, f.create(req), "the existing instance must be reused although its preferred zone recovered")
			require.Len(t, f.instanceZones(req.Name), 1)
		})
	}
}

// Get reports a stockout that occurs after Create returns. The next attempt uses another zone,
// even on another worker.
func TestCreate_LateStockoutMovesNextAttempt(t *testing.T) {
	t.Parallel()
	req := request(inRegion)
	preferred := preferredZone(t, req)
	f := newFixture(t)
	defer f.cloud.Zone(preferred).Stockout(gcefake.SoldOutLate)()
	pace := defaultPace()
	pace.Running = 30 * step // longer than Create polls
	f.cloud.SetPace(pace)
	id := f.create(req)
	require.Equal(t, preferred, placeOf(id).Zone)
	err := f.waitCreateFailed(id)
	require.Equal(t, providers.ErrQuotaExceeded, providers.ClassOf(err))
	require.ErrorContains(t, err, "ZONE_RESOURCE_POOL_EXHAUSTED")
	require.NoError(t, f.Delete(t.Context(), id))
	f.waitGone(id)

	req.Attempt++
	other := f.reopen(installation)
	moved, err := other.Create(t.Context(), req)
	require.NoError(t, err)
	require.NotEqual(t, preferred, placeOf(moved).Zone)
	require.Equal(t, []string{placeOf(moved).Zone}, f.instanceZones(req.Name))
}

func (f *fixture) waitCreateFailed(id string) (err error) {
	f.Helper()
	require.Eventually(f, func() bool {
		_, err = f.Get(f.Context(), id)
		return providers.IsCreateFailed(err)
	}, waitTimeout, tick)
	return err
}

func TestCreate_CachesStockout(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.Zones, cfg.StockoutMemory = []string{zoneA, zoneB}, "10m" })
	now := time.Now()
	var mu sync.Mutex
	gcp.SetClock(f.Provider, func() time.Time { mu.Lock(); defer mu.Unlock(); return now })
	restore := f.cloud.Zone(zoneA).Stockout(gcefake.SoldOutAtOnce)
	failedInserts := func() (n int) {
		for _, c := range f.cloud.Calls() {
			if c.Method == "instances.insert" && c.Status != http.StatusOK {
				n++
			}
		}
		return n
	}
	// The preferred zone depends on the name, so use fixed names that cover both zones.
	unplacedRequest := func(n int) providers.CreateRequest {
		return request(func(r *providers.CreateRequest) {
			r.UID = fmt.Sprintf("0f8fad5b-d9cb-469f-a165-%012d", n)
			r.Name, r.Placement = providers.NameFromUID(r.UID), providers.Placement{}
		})
	}
	for n := range 8 {
		require.Equal(t, zoneB, placeOf(f.create(unplacedRequest(n))).Zone)
	}
	require.Equal(t, 1, failedInserts(), "only the first create should hit the stockout")
	restore()
	mu.Lock()
	now = now.Add(11 * time.Minute)
	mu.Unlock()
	zones := map[string]bool{}
	for n := range 16 {
		zones[placeOf(f.create(unplacedRequest(8+n))).Zone] = true
	}
	require.Len(t, zones, 2, "the zone is tried again")
}

func TestCreate_AllZonesSoldOut(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.Zones = []string{zoneA, zoneB} })
	defer f.cloud.Zone(zoneA).Stockout(gcefake.SoldOutAtOnce)()
	defer f.cloud.Zone(zoneB).Stockout(gcefake.SoldOutAtOnce)()
	req := request(inRegion)
	_, err := f.Create(t.Context(), req)
	require.Equal(t, providers.ErrQuotaExceeded, providers.ClassOf(err))
	require.ErrorContains(t, err, "does not have enough resources", "Google's message must be preserved")
	require.Equal(t, 2, f.cloud.Count("instances.insert"), "one insert per zone")
	require.Empty(t, f.instanceZones(req.Name))
}

func TestCreate_LostResponseCreatesNoDuplicate(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	slow := defaultPace()
	slow.GetLag, slow.ListLag = 20*step, 40*step
	f.cloud.SetPace(slow)
	req := request(inRegion)
	f.cloud.Inject(gcefake.Fault{Method: "instances.insert", After: true, Drop: true, Times: 1})
	_, err := f.Create(t.Context(), req)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
	f.cloud.Inject(gcefake.Fault{Method: "zoneOperations.*", Answer: gcefake.Captured("get-503-backend"), Times: 2})
	other := f.reopen(installation)
	for range 2 {
		_, err = other.Create(t.Context(), req)
		require.Equal(t, providers.ErrTransient, providers.ClassOf(err), "Create must fail while operations are unreadable")
	}
	id, err := other.Create(t.Context(), req)
	require.NoError(t, err)
	require.Equal(t, []string{placeOf(id).Zone}, f.instanceZones(req.Name))
	require.Equal(t, 1, f.cloud.Count("instances.insert"))
}

func TestCreate_RepeatedInsertIsIdempotent(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request()
	remove := f.cloud.Inject(gcefake.Fault{Method: "zoneOperations.list", Answer: jsonResponse(`{"items": []}`)})
	slow := defaultPace()
	slow.GetLag = 200 * step
	f.cloud.SetPace(slow)
	gcp.SetPollTimeout(f.Provider, 20*time.Millisecond)
	for range 2 {
		_, err := f.Create(t.Context(), req)
		require.Equal(t, providers.ErrTransient, providers.ClassOf(err), "the instance is not visible yet")
	}
	require.Equal(t, 2, f.cloud.Count("instances.insert"), "the insert must be repeated")
	remove()
	gcp.SetPollTimeout(f.Provider, waitTimeout)
	id := f.create(req)
	require.Equal(t, []string{zoneA}, f.instanceZones(req.Name))
	f.waitRunning(id)
}

func jsonResponse(body string) gcefake.Answer {
	return gcefake.Answer{Status: http.StatusOK, ContentType: "application/json", Body: []byte(body)}
}

// Workers with different stockout caches can each create an instance. Later calls must agree on
// which to delete.
func TestCreate_DeletesDuplicate(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.Zones = []string{zoneA, zoneB} })
	req := request(inRegion)
	winner := f.create(req)
	otherZone := zoneB
	if placeOf(winner).Zone == zoneB {
		otherZone = zoneA
	}
	f.cloud.Plant(gcefake.Place{Zone: otherZone, Name: req.Name}, gcp.Build(t, f.Provider, req, otherZone))
	require.Len(t, f.instanceZones(req.Name), 2)
	for range 3 { // including while the duplicate is being deleted
		id, err := f.Create(t.Context(), req)
		if err == nil {
			require.Equal(t, winner, id)
		} else {
			require.Equal(t, providers.ErrTransient, providers.ClassOf(err))
		}
	}
	require.Eventually(t, func() bool { _ = f.get(winner); return len(f.instanceZones(req.Name)) == 1 }, waitTimeout, tick)
	require.Equal(t, placeOf(winner).Zone, f.instanceZones(req.Name)[0])
	require.False(t, f.get(winner).Deleting)
}

func TestCreate_InstanceFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) {
		cfg.Network, cfg.Subnetwork, cfg.NetworkTag = "default", "crawl", "crawlers"
		cfg.DiskSizeGb, cfg.DiskType, cfg.Spot = 20, "pd-ssd", true
		cfg.Labels, cfg.Addressing = map[string]string{"team": "crawl"}, "internal"
	})
	req := request(func(r *providers.CreateRequest) {
		r.CloudInit = []byte("#cloud-config\n")
		r.Labels = map[string]string{"env": "prod", "app.kubernetes.io/name": "X", "team": "mine"}
		r.Placement = providers.Placement{Zone: zoneB, MachineType: "e2-medium", Image: "debian-cloud/family/debian-12"}
	})
	id := f.create(req)
	i := f.machine(id).Message()
	require.Equal(t, zoneB, placeOf(id).Zone)
	require.Contains(t, i.GetMachineType(), "machineTypes/e2-medium")
	require.Equal(t, "prod", i.GetLabels()["env"])
	require.Equal(t, "mine", i.GetLabels()["team"], "the Proxy's label takes precedence")
	require.NotContains(t, i.GetLabels(), "app.kubernetes.io/name", "invalid label keys are dropped")
	require.Equal(t, req.UID, i.GetLabels()[providers.MarkUID])
	require.Equal(t, []string{"crawlers"}, i.GetTags().GetItems())
	require.Equal(t, "SPOT", i.GetScheduling().GetProvisioningModel())
	require.Empty(t, i.GetServiceAccounts(), "none unless one is configured")
	require.Empty(t, i.GetNetworkInterfaces()[0].GetAccessConfigs())
	require.Contains(t, i.GetNetworkInterfaces()[0].GetSubnetwork(), "regions/us-central1/subnetworks/crawl")
	require.True(t, i.GetDisks()[0].GetAutoDelete(), "the disk must be deleted with the instance")
	require.EqualValues(t, 20, i.GetDisks()[0].GetDiskSizeGb())
	user, _ := f.machine(id).Guest("user-data")
	require.Equal(t, "#cloud-config\n", user)
	found := f.waitRunning(id)
	require.Equal(t, i.GetNetworkInterfaces()[0].GetNetworkIP(), found.IP, "want the internal address")
	require.Empty(t, found.EgressIP, "the NAT gateway's address is unknown")
}

func TestCreate_RejectsInvalidPlacementLocally(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(cfg *gcp.Config) { cfg.Zones = []string{zoneA} })
	for field, placement := range map[string]providers.Placement{
		"placement.zone":        {Zone: "us-central1-f"},
		"placement.region":      {Region: "europe-west1"},
		"placement.machineType": {MachineType: "E2"},
		"placement.image":       {Image: "a b"},
	} {
		_, err := f.Create(t.Context(), request(func(r *providers.CreateRequest) { r.Placement = placement }))
		require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
		require.ErrorContains(t, err, field)
	}
	require.Empty(t, f.cloud.Calls())
}

func TestCreate_ClassifiesInsertErrors(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]providers.Class{
		"create-400-machine-type": providers.ErrPermanent, "create-400-subnet-not-ready": providers.ErrTransient,
		"create-403-iam": providers.ErrPermanent, "create-403-quotaExceeded": providers.ErrQuotaExceeded,
		"create-404-image-family": providers.ErrPermanent, "create-412-org-policy": providers.ErrPermanent,
		"create-429-status-only": providers.ErrQuotaExceeded, "get-404-html": providers.ErrTransient,
	} {
		f := newFixture(t)
		f.cloud.Inject(gcefake.Fault{Method: "instances.insert", Answer: gcefake.Captured(name)})
		_, err := f.Create(t.Context(), request())
		require.Equal(t, want, providers.ClassOf(err), "%s: %v", name, err)
		require.Equal(t, 1, f.cloud.Count("instances.insert"), "%s: the client must not retry", name)
	}
}

func TestCreate_RedactsUserDataInError(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	const secret = "password: s3ntinel-0123456789"
	f.cloud.Inject(gcefake.Fault{Method: "instances.insert", Answer: gcefake.Answer{
		Status: http.StatusBadRequest, ContentType: "application/json",
		Body: fmt.Appendf(nil, `{"error": {"code": 400, "message": "Invalid value for field 'x': '%s'",`+
			` "errors": [{"reason": "invalid", "message": "%s"}]}}`, secret, secret),
	}})
	_, err := f.Create(t.Context(), request(func(r *providers.CreateRequest) {
		r.CloudInit = []byte("#cloud-config\n" + secret + "\n")
	}))
	require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
	require.NotContains(t, err.Error(), "s3ntinel")
	require.ErrorContains(t, err, "invalid")
}

func TestCreate_KeepsForeignDisk(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request()
	foreign := req
	foreign.UID = "other-uid"
	f.addOrphanDisk(foreign)
	_, err := f.Create(t.Context(), req)
	require.Equal(t, providers.ErrPermanent, providers.ClassOf(err))
	foreignErr, ok := errors.AsType[*providers.ForeignError](err)
	require.True(t, ok)
	require.Equal(t, "other-uid", foreignErr.Found.UID)
	require.Len(t, f.cloud.Disks(), 1, "the disk must not be deleted")
}

func TestCreate_ReturnsCancellationCause(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	cause := errors.New("worker shutdown")
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(cause)
	_, err := f.Create(ctx, request())
	require.ErrorIs(t, err, cause)
	require.Empty(t, f.cloud.Calls())
}

func TestCreate_ListsOperationsOncePerZone(t *testing.T) {
	t.Parallel()
	for _, lag := range []time.Duration{0, 12 * step} {
		f := newFixture(t)
		pace := defaultPace()
		pace.GetLag, pace.Running = lag, 30*step
		f.cloud.SetPace(pace)
		req := request(inRegion)
		f.create(req)
		assert.Equal(t, 4, f.cloud.Count("zoneOperations.list"), "four zones, reads lag by %s", lag)
		f.create(req)
		assert.Equal(t, 5, f.cloud.Count("zoneOperations.list"), "a repeat lists only the instance's zone")
	}
}

func TestCreate_ListsOperationsIfInsertOperationIsMissing(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	pace := defaultPace()
	pace.GetLag = 5 * step
	f.cloud.SetPace(pace)
	f.cloud.Inject(gcefake.Fault{Method: "zoneOperations.get", Answer: gcefake.Captured("op-get-404-expired")})
	f.create(request())
	require.Equal(t, 1, f.cloud.Count("instances.insert"))
}

func TestCreate_ClassifiesWholeFailedOperation(t *testing.T) {
	t.Parallel()
	const vague = `{"code": "RESOURCE_ERROR", "message": "m"`
	for name, c := range map[string]struct {
		status  int32
		errors  string
		class   providers.Class
		inserts int
		text    string
	}{
		"stockout in second error": {
			400, vague + `}, {"code": "ZONE_RESOURCE_POOL_EXHAUSTED"}`, providers.ErrQuotaExceeded, 2, "POOL_EXHAUSTED",
		},
		"stockout in errorInfo": {
			503, vague + `, "errorDetails": [{"errorInfo": {"reason": "resource_availability"}}]}`,
			providers.ErrQuotaExceeded, 2, "resource_availability",
		},
		"quotaInfo": {
			403, vague + `, "errorDetails": [{"quotaInfo": {"limitName": "CPUS-per-project", "limit": 8}}]}`,
			providers.ErrQuotaExceeded, 1, "CPUS-per-project is 8",
		},
		"busy in second error": {400, vague + `}, {"code": "RESOURCE_NOT_READY"}`, providers.ErrTransient, 1, "NOT_READY"},
		"no status":            {0, vague + `}, {"code": "INVALID_USAGE"}`, providers.ErrPermanent, 1, "INVALID_USAGE"},
		"transient code first": {
			0, `{"code": "INTERNAL_ERROR"}, {"code": "INVALID_USAGE"}`, providers.ErrTransient, 1, "INTERNAL_ERROR",
		},
		"status only": {429, "", providers.ErrQuotaExceeded, 1, "429"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, func(cfg *gcp.Config) { cfg.Zones = []string{zoneA, zoneB} })
			f.cloud.SetPace(gcefake.Pace{}) // fail before the instance is visible
			failure := gcefake.Failure{Code: c.status, Error: new(computepb.Error)}
			require.NoError(t, protojson.Unmarshal([]byte(`{"errors": [`+c.errors+`]}`), failure.Error))
			f.cloud.FailLate(gcefake.Late{Failure: failure})
			err := f.waitCreateFailed(f.create(request(inRegion)))
			require.Equal(t, c.class, providers.ClassOf(err))
			require.ErrorContains(t, err, c.text)
			require.Equal(t, c.inserts, f.cloud.Count("instances.insert"))
		})
	}
}

// A reset of the workflow takes its count of attempts back.
func TestCreate_SucceedsWithAnAttemptThatALaterOneHasFollowed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	req := request()
	for i, attempt := range []int{1, 2, 1, 2, 1} {
		req.Attempt = attempt
		id := f.create(req)
		require.Equal(t, id, f.create(req))
		f.waitRunning(id)
		require.Equal(t, i+1, f.cloud.Count("instances.insert"))
		require.NoError(t, f.Delete(t.Context(), id))
		f.waitGone(id)
	}
}
