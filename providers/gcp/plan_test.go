package gcp

import (
	"testing"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"github.com/egressfleet/egressfleet/providers"
)

var noon = time.Date(2026, 3, 14, 12, 0, 0, 0, time.UTC)

// op returns a completed operation that started age before noon.
func op(ref instanceRef, kind string, age time.Duration, change ...func(*computepb.Operation)) *computepb.Operation {
	start := noon.Add(-age).Format(time.RFC3339Nano)
	o := &computepb.Operation{
		Name: proto.String(kind + age.String()), OperationType: &kind, Status: computepb.Operation_DONE.Enum(),
		TargetLink: proto.String("https://www.googleapis.com/compute/v1/projects/p/" + ref.path("instances")),
		InsertTime: &start, EndTime: &start,
	}
	for _, c := range change {
		c(o)
	}
	return o
}

func running(o *computepb.Operation) { o.Status, o.EndTime = computepb.Operation_RUNNING.Enum(), nil }

func failing(code string, status int32) func(*computepb.Operation) {
	return func(o *computepb.Operation) {
		o.HttpErrorStatusCode = &status
		o.Error = &computepb.Error{Errors: []*computepb.Errors{{Code: &code, Message: proto.String("m")}}}
	}
}

func withID(id string) func(*computepb.Operation) {
	return func(o *computepb.Operation) { o.ClientOperationId = &id }
}

func TestMissingError(t *testing.T) {
	t.Parallel()
	const old, recent = time.Hour, 10 * time.Second
	ref := instanceRef{"us-central1-a", "proxy-a"}
	stockout := failing("ZONE_RESOURCE_POOL_EXHAUSTED", 503)
	for name, c := range map[string]struct {
		ops     []*computepb.Operation
		cleared bool
		class   providers.Class
		op      string
	}{
		"no operations": {nil, false, providers.ErrNotFound, "get"},
		"insert running": {
			[]*computepb.Operation{op(ref, "insert", old, running)}, false, providers.ErrTransient, "get",
		},
		"an insert ended just now, and reads lag": {
			[]*computepb.Operation{op(ref, "insert", recent)}, false, providers.ErrTransient, "get",
		},
		"an insert ended nearly two minutes ago": {
			[]*computepb.Operation{op(ref, "insert", 2*time.Minute-time.Millisecond)}, false, providers.ErrTransient, "get",
		},
		"an insert ended two minutes ago": {
			[]*computepb.Operation{op(ref, "insert", 2*time.Minute)}, false, providers.ErrNotFound, "get",
		},
		"an insert ended long ago": {[]*computepb.Operation{op(ref, "insert", old)}, false, providers.ErrNotFound, "get"},
		"an insert has failed": {
			[]*computepb.Operation{op(ref, "insert", old, stockout)}, false, providers.ErrQuotaExceeded, "create",
		},
		"failed insert cleared by Delete": {
			[]*computepb.Operation{op(ref, "insert", old, stockout)}, true, providers.ErrNotFound, "get",
		},
		"insert running after earlier failure": {
			[]*computepb.Operation{op(ref, "insert", recent, running), op(ref, "insert", old, stockout)},
			false,
			providers.ErrTransient, "get",
		},
		"delete running": {
			[]*computepb.Operation{op(ref, "insert", old), op(ref, "delete", recent, running)},
			false,
			providers.ErrTransient, "get",
		},
		"deleted": {
			[]*computepb.Operation{op(ref, "delete", recent), op(ref, "insert", 2*recent)}, false, providers.ErrNotFound, "get",
		},
		"deleted during insert": {
			[]*computepb.Operation{
				op(ref, "insert", 2*recent, failing("RESOURCE_IN_USE_BY_ANOTHER_RESOURCE", 409)), op(ref, "delete", recent),
			}, false, providers.ErrNotFound, "get",
		},
		"a second delete found nothing": {
			[]*computepb.Operation{
				op(ref, "insert", 3*recent), op(ref, "delete", 2*recent),
				op(ref, "delete", recent, failing("RESOURCE_NOT_FOUND", 404)),
			}, false, providers.ErrNotFound, "get",
		},
		"a delete has failed, and reads lag": {
			[]*computepb.Operation{op(ref, "insert", recent), op(ref, "delete", 0, failing("INTERNAL_ERROR", 500))},
			false,
			providers.ErrTransient, "get",
		},
		"insert failed after delete": {
			[]*computepb.Operation{op(ref, "insert", old), op(ref, "delete", 2*recent), op(ref, "insert", recent, stockout)},
			false,
			providers.ErrQuotaExceeded, "create",
		},
		"operations of another instance": {
			[]*computepb.Operation{op(instanceRef{ref.zone, "proxy-ab"}, "insert", recent, running)},
			false,
			providers.ErrNotFound, "get",
		},
	} {
		gotOp, err := missingError(parseHistory(ref, c.ops), c.cleared, noon)
		require.Equal(t, c.class, classify(err, callInfo{op: gotOp}), "%s: %v", name, err)
		require.Equal(t, c.op, gotOp, name)
	}
}

func TestHistory_IgnoresPreemptionBeforeLatestInsert(t *testing.T) {
	t.Parallel()
	ref := instanceRef{"us-central1-a", "proxy-a"}
	preemption := op(ref, "compute.instances.preempted", time.Minute)
	require.True(t, parseHistory(ref, []*computepb.Operation{op(ref, "insert", time.Hour), preemption}).preempted)
	require.False(t, parseHistory(ref, []*computepb.Operation{op(ref, "insert", time.Second), preemption}).preempted)
	require.False(t, parseHistory(ref, []*computepb.Operation{op(ref, "insert", time.Second)}).preempted)
}

func TestHistory_ForgetsFailedDeleteOnlyAfterSuccessfulOne(t *testing.T) {
	t.Parallel()
	const instanceID = 7
	ref := instanceRef{"us-central1-a", "proxy-a"}
	ofInstance := func(o *computepb.Operation) { o.TargetId = proto.Uint64(instanceID) }
	failed := op(ref, "delete", time.Hour, ofInstance, failing("INTERNAL_ERROR", 503))
	failureAfter := func(later *computepb.Operation) *failedOperation {
		return parseHistory(ref, []*computepb.Operation{failed, later}).deleteFailure(instanceID)
	}

	require.Nil(t, failureAfter(op(ref, "delete", time.Minute, ofInstance)))
	require.NotNil(t, failureAfter(op(ref, "delete", time.Minute)), "a delete of another instance")
	require.NotNil(t, failureAfter(op(ref, "delete", time.Minute, ofInstance, failing("RESOURCE_NOT_FOUND", 404))))
}

var testIntent = intent{providers.Holder{UID: "u", Installation: "test"}, "mine"}

func testInstance(status, uid string) *computepb.Instance {
	return &computepb.Instance{Status: &status, Labels: map[string]string{
		providers.MarkManaged: "true", providers.MarkUID: uid, providers.MarkInstallation: "test",
	}}
}

func TestObservation_State(t *testing.T) {
	t.Parallel()
	ref := instanceRef{"us-central1-a", "proxy-a"}
	ops := func(all ...*computepb.Operation) history { return parseHistory(ref, all) }
	for name, c := range map[string]struct {
		in   observation
		want nameState
	}{
		"nothing":                  {observation{}, nameFree},
		"ours":                     {observation{instance: testInstance("RUNNING", "u")}, nameOwned},
		"ours, and stopped":        {observation{instance: testInstance("TERMINATED", "u")}, nameOwned},
		"ours, stopping by itself": {observation{instance: testInstance("STOPPING", "u")}, nameOwned},
		"ours, being deleted": {
			observation{instance: testInstance("RUNNING", "u"), history: ops(op(ref, "delete", 0, running))}, nameDeleting,
		},
		"ours, nearly gone": {observation{instance: testInstance("DEPROVISIONING", "u")}, nameDeleting},
		"foreign":           {observation{instance: testInstance("RUNNING", "v")}, nameForeign},
		"foreign, being deleted": {
			observation{instance: testInstance("RUNNING", "v"), history: ops(op(ref, "delete", 0, running))}, nameForeign,
		},
		"unmanaged":                {observation{instance: &computepb.Instance{}}, nameForeign},
		"404, delete running":      {observation{history: ops(op(ref, "delete", 0, running))}, nameDeleting},
		"own insert running":       {observation{history: ops(op(ref, "insert", 0, running, withID("mine")))}, namePending},
		"other insert running":     {observation{history: ops(op(ref, "insert", 0, running, withID("x")))}, namePending},
		"an insert ended just now": {observation{history: ops(op(ref, "insert", time.Second, withID("mine")))}, namePending},
		"an insert ended nearly two minutes ago": {
			observation{history: ops(op(ref, "insert", 2*time.Minute-time.Millisecond, withID("mine")))}, namePending,
		},
		"an insert ended two minutes ago": {
			observation{history: ops(op(ref, "insert", 2*time.Minute, withID("mine")))}, nameSpent,
		},
		"this attempt has failed": {
			observation{history: ops(op(ref, "insert", time.Hour, withID("mine"), failing("QUOTA_EXCEEDED", 403)))}, nameFailed,
		},
		"earlier attempt failed": {
			observation{history: ops(op(ref, "insert", time.Hour, withID("x"), failing("QUOTA_EXCEEDED", 403)))}, nameFree,
		},
		"this attempt was deleted since": {
			observation{history: ops(op(ref, "insert", time.Hour, withID("mine")), op(ref, "delete", 0))}, nameSpent,
		},
		"this attempt vanished": {observation{history: ops(op(ref, "insert", time.Hour, withID("mine")))}, nameSpent},
		"earlier attempt deleted": {
			observation{history: ops(op(ref, "insert", time.Hour, withID("x")), op(ref, "delete", 0))}, nameFree,
		},
	} {
		c.in.ref = ref
		require.Equal(t, c.want, c.in.state(testIntent, noon), name)
	}
}

func TestPlanCreate(t *testing.T) {
	t.Parallel()
	a, b, c := instanceRef{"us-central1-a", "n"}, instanceRef{"us-central1-b", "n"}, instanceRef{"us-central1-c", "n"}
	stockout := parseHistory(a, []*computepb.Operation{op(a, "insert", 0, failing("ZONE_RESOURCE_POOL_EXHAUSTED", 503))})
	quota := parseHistory(a, []*computepb.Operation{op(a, "insert", 0, failing("QUOTA_EXCEEDED", 403))})
	for name, row := range map[string]struct {
		states  []nameState
		history history // of the first zone
		soldOut map[string]bool
		state   nameState
		ref     instanceRef
		others  int
	}{
		"all free":                  {[]nameState{nameFree, nameFree, nameFree}, history{}, nil, nameFree, a, 0},
		"owned in last zone":        {[]nameState{nameFree, nameFree, nameOwned}, history{}, nil, nameOwned, c, 0},
		"owned in two zones":        {[]nameState{nameFree, nameOwned, nameOwned}, history{}, nil, nameOwned, b, 1},
		"foreign in last zone":      {[]nameState{nameOwned, nameFree, nameForeign}, history{}, nil, nameForeign, c, 0},
		"pending in last zone":      {[]nameState{nameFree, nameFree, namePending}, history{}, nil, namePending, c, 0},
		"deleting in last zone":     {[]nameState{nameFree, nameFree, nameDeleting}, history{}, nil, nameDeleting, c, 0},
		"stockout in first zone":    {[]nameState{nameFailed, nameFree, nameFree}, stockout, nil, nameFree, b, 0},
		"stockout, then pending":    {[]nameState{nameFailed, namePending, nameFree}, stockout, nil, namePending, b, 0},
		"quota error in first zone": {[]nameState{nameFailed, nameFree, nameFree}, quota, nil, nameFailed, a, 0},
		"spent in first zone":       {[]nameState{nameSpent, nameFree, nameFree}, history{}, nil, nameSpent, a, 0},
		"synchronous stockout in first zone": {
			[]nameState{nameFree, nameFree, nameFree}, history{}, map[string]bool{a.zone: true}, nameFree, b, 0,
		},
		"synchronous stockout in all zones": {
			[]nameState{nameFree, nameFree, nameFree},
			history{},
			map[string]bool{a.zone: true, b.zone: true, c.zone: true},
			nameFailed,
			instanceRef{},
			0,
		},
		"late and synchronous stockouts": {
			[]nameState{nameFailed, nameFree, nameFree}, stockout, map[string]bool{b.zone: true, c.zone: true}, nameFailed, a, 0,
		},
		"stockout, then owned": {[]nameState{nameFailed, nameOwned, nameFree}, stockout, nil, nameOwned, b, 0},
		"spent in last zone":   {[]nameState{nameFree, nameFree, nameSpent}, history{}, nil, nameSpent, c, 0},
		"stockout, then spent": {[]nameState{nameFailed, nameSpent, nameFree}, stockout, nil, nameSpent, b, 0},
		"pending and deleting": {[]nameState{namePending, nameDeleting, nameFree}, history{}, nil, nameDeleting, b, 0},
	} {
		observed := []observation{{ref: a, history: row.history}, {ref: b}, {ref: c}}
		got := planCreate(observed, row.soldOut, func(s observation) nameState {
			for n := range observed {
				if observed[n].ref == s.ref {
					return row.states[n]
				}
			}
			return nameFree
		})
		require.Equal(t, row.state, got.state, name)
		require.Equal(t, row.ref, got.target.ref, name)
		if row.state == nameOwned {
			require.Len(t, got.others, row.others, name)
		}
	}
}
