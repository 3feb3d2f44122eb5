package gcefake_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// plantInZones plants three instances in each of three zones.
func plantInZones(f *fixture) (names []string) {
	for _, zone := range []string{"europe-west1-b", zoneA, zoneB} {
		for _, n := range []string{"-1", "-2", "-3"} {
			f.Plant(gcefake.Place{Zone: zone, Name: "in-" + zone + n}, &computepb.Instance{
				Labels: map[string]string{"zone": zone},
			})
			names = append(names, "in-"+zone+n)
		}
	}
	return names
}

func TestList_Paginates(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit, size, pages int
	}{
		"one page is enough":                {0, 0, 1},
		"pages end within a zone":           {2, 0, 5},
		"pages end with a zone":             {3, 0, 3},
		"server page size below maxResults": {4, 1, 9},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, gcefake.Pace{})
			want := plantInZones(f)
			if c.size > 0 {
				f.PageSize(c.size)
			}
			req := &computepb.AggregatedListInstancesRequest{}
			if c.limit > 0 {
				req.MaxResults = proto.Uint32(uint32(c.limit))
			}
			names, omitted, err := f.listAll(t, req)
			require.NoError(t, err)
			require.ElementsMatch(t, want, names)
			require.Empty(t, omitted)
			require.Equal(t, c.pages, f.Count("instances.aggregatedList"))
		})
	}
}

func TestList_SurvivesDeletionBetweenPages(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	plantInZones(f)
	req := &computepb.ListInstancesRequest{Project: project, Zone: zoneA, MaxResults: proto.Uint32(1)}
	it := f.instances.List(t.Context(), req)
	first, err := it.Next()
	require.NoError(t, err)
	f.Instance(inZoneA(first.GetName())).Vanish()
	second, err := it.Next()
	require.NoError(t, err)
	require.Equal(t, "in-"+zoneA+"-2", second.GetName(), "no instance may be skipped")
}

func TestList_Filters(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		filter string
		want   int
	}{
		"label equals":   {"labels.zone = " + zoneA, 3},
		"label differs":  {"labels.zone != " + zoneA, 6},
		"label present":  {"labels.zone:*", 9},
		"label absent":   {"labels.team:*", 0},
		"no substring":   {"name : europe", 0},
		"implicit AND":   {"(labels.zone = " + zoneA + ") (name = in-" + zoneA + "-1)", 1},
		"OR":             {"name = in-" + zoneA + "-1 OR name = in-" + zoneB + "-1", 2},
		"status":         {`status = "RUNNING"`, 9},
		"regexp":         {"name eq in-europe.*", 3},
		"negated regexp": {"name ne in-europe.*", 6},
		"nested field":   {"scheduling.provisioningModel = STANDARD", 9},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := start(t, gcefake.Pace{})
			plantInZones(f)
			names, _, err := f.listAll(t, &computepb.AggregatedListInstancesRequest{Filter: &c.filter})
			require.NoError(t, err)
			require.Len(t, names, c.want)
		})
	}
}

func TestCutOff_FailsOrOmitsZone(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	plantInZones(f)
	heal := f.Zone(zoneA).CutOff()
	names, omitted, err := f.listAll(t, &computepb.AggregatedListInstancesRequest{})
	require.NoError(t, err)
	require.Len(t, names, 6)
	require.Equal(t, []string{"zones/" + zoneA}, omitted)
	require.Equal(t, "backendError", f.state(t, "in-"+zoneA+"-1"))
	_, err = f.insert(t, newInstance(vm))
	require.Equal(t, "backendError", errorReason(t, err))
	heal()
	names, omitted, err = f.listAll(t, &computepb.AggregatedListInstancesRequest{})
	require.NoError(t, err)
	require.Len(t, names, 9)
	require.Empty(t, omitted)
}

func TestCutOff_FollowsTheVersionOfTheAPI(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	f.Zone(zoneA).CutOff()
	for _, c := range []struct {
		version, query string
		want           int
	}{
		{"", "", http.StatusServiceUnavailable},
		{"", "returnPartialSuccess=true", http.StatusOK},
		{"2026-09-01", "", http.StatusOK},
		{"2026-09-01", "returnPartialSuccess=true", http.StatusBadRequest},
	} {
		r := httptest.NewRequest(http.MethodGet, "/compute/v1/projects/"+project+"/aggregated/instances?"+c.query, nil)
		r.Header.Set("X-Goog-Api-Version", c.version)
		w := httptest.NewRecorder()
		f.ServeHTTP(w, r)
		require.Equal(t, c.want, w.Code, "%+v", c)
	}
}

func TestList_FailsOnSecondPage(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{})
	plantInZones(f)
	f.PageSize(5)
	first := true
	f.Inject(gcefake.Fault{
		Method: "instances.aggregatedList", Answer: gcefake.Captured("delete-403-rateLimit"),
		When: func(gcefake.Call) bool { was := first; first = false; return !was },
	})
	_, _, err := f.listAll(t, &computepb.AggregatedListInstancesRequest{})
	require.Equal(t, "rateLimitExceeded", errorReason(t, err))
}

func TestLag_HidesNewInstance(t *testing.T) {
	t.Parallel()
	f := start(t, gcefake.Pace{GetLag: 5 * time.Second, ListLag: 20 * time.Second})
	f.mustInsert(t, vm)
	listed := func() int {
		names, _, err := f.listAll(t, &computepb.AggregatedListInstancesRequest{})
		require.NoError(t, err)
		return len(names)
	}
	require.Equal(t, "notFound", f.state(t, vm))
	require.Zero(t, listed())
	_, err := f.remove(t, vm)
	require.Equal(t, "notFound", errorReason(t, err))
	_, err = f.insert(t, newInstance(vm))
	require.Equal(t, "alreadyExists", errorReason(t, err), "insert must see the hidden instance")
	f.clock.Advance(5 * time.Second)
	require.Equal(t, gcefake.Running, f.state(t, vm))
	require.Zero(t, listed())
	f.clock.Advance(15 * time.Second)
	require.Equal(t, 1, listed())
	f.Instance(inZoneA(vm)).Hide(time.Minute)
	require.Equal(t, "notFound", f.state(t, vm))
	f.clock.Advance(time.Minute)
	require.Equal(t, gcefake.Running, f.state(t, vm))
}
