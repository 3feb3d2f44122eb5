package watch

import (
	"cmp"
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/api/enums/v1"
	"go.temporal.io/api/serviceerror"
	"go.temporal.io/api/workflow/v1"
	"go.temporal.io/api/workflowservice/v1"
	"go.temporal.io/sdk/client"
	"go.temporal.io/sdk/converter"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/egressfleet/egressfleet/api/fleet/visibility"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/codec"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
	"github.com/egressfleet/egressfleet/workflows/proxy"
)

const (
	testLag = time.Minute
	perPage = 3

	running    = enums.WORKFLOW_EXECUTION_STATUS_RUNNING
	continued  = enums.WORKFLOW_EXECUTION_STATUS_CONTINUED_AS_NEW
	terminated = enums.WORKFLOW_EXECUTION_STATUS_TERMINATED
)

// record is one workflow run in fakeVisibility.
type record struct {
	name, run        string
	started, changed time.Time
	closed           time.Time
	status           enums.WorkflowExecutionStatus
	ip               string
	phase            v1.Phase        // defaults to Running
	memo             *common.Payload // overrides the generated memo
	hidden           bool            // omitted from query results
}

// fakeVisibility serves the cache's queries from a list of records.
type fakeVisibility struct {
	client.Client

	t             *testing.T
	records       []*record
	now           time.Time // server time; the cache's clock is an hour behind
	lastCompleted time.Time // close time of the latest health round, if any
	queries       []string
	failure       error
	// Queries that contain rejected fail with InvalidArgument.
	rejected string
	// expired invalidates all page tokens.
	expired bool
	// afterQuery runs once, after the next query.
	afterQuery func()
	latency    time.Duration // of each query
	pageSize   int           // defaults to perPage
	rows       int           // returned so far
}

var clause = regexp.MustCompile(`(ProxyChanged|StartTime|CloseTime) (>|<=?) '([^']+)'`)

func (v *fakeVisibility) matches(query string, r *record) bool {
	if query == completedQuery { // only lastCompleted matches
		return false
	}
	wantsRunning := strings.Contains(query, "ExecutionStatus = 'Running'")
	wantsClosed := strings.Contains(query, "ExecutionStatus != 'Running'")
	require.True(v.t, wantsRunning || wantsClosed || strings.Contains(query, "ProxyChanged >"), query)
	if r.hidden || wantsRunning && r.status != running || wantsClosed && r.status == running {
		return false
	}
	return v.matchesTimes(query, r)
}

func (v *fakeVisibility) matchesTimes(query string, r *record) bool {
	times := map[string]time.Time{"ProxyChanged": r.changed, "StartTime": r.started, "CloseTime": r.closed}
	for _, c := range clause.FindAllStringSubmatch(query, -1) {
		got, operator := times[c[1]], c[2]
		at, err := time.Parse(time.RFC3339Nano, c[3])
		require.NoError(v.t, err)
		holds := map[string]bool{">": got.After(at), "<=": !got.After(at), "<": got.Before(at)}[operator]
		if got.IsZero() || !holds {
			return false
		}
	}
	return true
}

func (v *fakeVisibility) search(query string) (found []*record, err error) {
	v.queries = append(v.queries, query)
	v.advance(v.latency)
	if v.failure != nil {
		return nil, v.failure
	}
	if v.rejected != "" && strings.Contains(query, v.rejected) {
		return nil, serviceerror.NewInvalidArgument(v.rejected + " is not known")
	}
	for _, r := range v.records {
		if v.matches(query, r) {
			found = append(found, r)
		}
	}
	if hook := v.afterQuery; hook != nil {
		v.afterQuery = nil
		hook()
	}
	return found, nil
}

func (v *fakeVisibility) CountWorkflow(
	_ context.Context, r *workflowservice.CountWorkflowExecutionsRequest,
) (*workflowservice.CountWorkflowExecutionsResponse, error) {
	found, err := v.search(r.GetQuery())
	return &workflowservice.CountWorkflowExecutionsResponse{Count: int64(len(found))}, err
}

func (v *fakeVisibility) ListWorkflow(
	_ context.Context, r *workflowservice.ListWorkflowExecutionsRequest,
) (*workflowservice.ListWorkflowExecutionsResponse, error) {
	found, err := v.search(r.GetQuery())
	if err != nil {
		return nil, err
	}
	from := len(r.GetNextPageToken())
	if from > 0 && v.expired {
		return nil, errors.New("the token has expired")
	}
	page := &workflowservice.ListWorkflowExecutionsResponse{}
	if r.GetQuery() == completedQuery && !v.lastCompleted.IsZero() {
		page.Executions = append(page.Executions, &workflow.WorkflowExecutionInfo{
			CloseTime: timestamppb.New(v.lastCompleted),
		})
	}
	to := from + cmp.Or(v.pageSize, perPage)
	for _, r := range found[min(from, len(found)):min(to, len(found))] {
		v.rows++
		page.Executions = append(page.Executions, v.info(r))
	}
	if to < len(found) {
		page.NextPageToken = make([]byte, to)
	}
	return page, nil
}

func (v *fakeVisibility) info(r *record) *workflow.WorkflowExecutionInfo {
	payload := func(value any) *common.Payload {
		p, err := converter.GetDefaultDataConverter().ToPayload(value)
		require.NoError(v.t, err)
		return p
	}
	memo := r.memo
	if memo == nil {
		memo = payload(v1.Proxy{
			Metadata: v1.Metadata{Namespace: "default", Name: r.name, UID: "uid-" + r.name},
			Status:   v1.ProxyStatus{IP: r.ip, Phase: cmp.Or(r.phase, v1.PhaseRunning)},
		})
	}
	info := &workflow.WorkflowExecutionInfo{
		Execution: &common.WorkflowExecution{WorkflowId: proxy.WorkflowID("default", r.name), RunId: r.run},
		StartTime: timestamppb.New(r.started), Status: r.status,
		Memo:             &common.Memo{Fields: map[string]*common.Payload{proxy.MemoProxy: memo}},
		SearchAttributes: &common.SearchAttributes{IndexedFields: map[string]*common.Payload{}},
	}
	if !r.changed.IsZero() {
		info.SearchAttributes.IndexedFields["ProxyChanged"] = payload(r.changed)
	}
	if !r.closed.IsZero() {
		info.CloseTime = timestamppb.New(r.closed)
	}
	return info
}

// start adds an open run that sets ProxyChanged.
func (v *fakeVisibility) start(name, run string) *record {
	r := &record{name: name, run: run, started: v.now, changed: v.now, status: running, ip: "10.0.0.1"}
	v.records = append(v.records, r)
	return r
}

func (v *fakeVisibility) change(r *record, ip string) { r.ip, r.changed = ip, v.now }

func (v *fakeVisibility) closeRun(r *record, status enums.WorkflowExecutionStatus) {
	r.status, r.closed = status, v.now
}

func (v *fakeVisibility) advance(d time.Duration) { v.now = v.now.Add(d) }

// newTestCache returns a cache that has loaded the named proxies.
func newTestCache(t *testing.T, names ...string) (*fakeVisibility, *Cache) {
	t.Helper()
	v := &fakeVisibility{t: t, now: noon}
	for _, name := range names {
		v.start(name, "run-"+name)
	}
	c := NewCache(visibility.NewReader(v))
	c.Lag = testLag
	c.now = func() time.Time { return v.now.Add(-time.Hour) }
	if len(names) > 0 {
		v.requireProxies(c, withIP("10.0.0.1", names...)...)
		v.advance(time.Hour)
		v.requireProxies(c, withIP("10.0.0.1", names...)...)
		v.queries = nil
	}
	return v, c
}

func withIP(ip string, names ...string) (entries []string) {
	for _, name := range names {
		entries = append(entries, name+" "+ip)
	}
	return entries
}

// requireProxies calls Follow and compares the result with "name ip" entries.
func (v *fakeVisibility) requireProxies(c *Cache, want ...string) {
	v.t.Helper()
	listing, err := c.Follow(v.t.Context())
	require.NoError(v.t, err)
	entries := []string{}
	for _, p := range listing.Proxies {
		entries = append(entries, p.Metadata.Name+" "+p.Status.IP)
	}
	require.Equal(v.t, append([]string{}, want...), entries)
}

// scanQueries counts the pages requested by full and rolling scans.
func (v *fakeVisibility) scanQueries() (n int) {
	for _, query := range v.queries {
		if query == visibility.OpenRuns("") {
			n++
		}
	}
	return n
}

func TestFollow_QueriesOnlyChanges(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c", "d")
	before := c.listing
	v.advance(time.Second)
	v.requireProxies(c, withIP("10.0.0.1", "a", "b", "c", "d")...)
	require.Zero(t, v.scanQueries())
	require.Len(t, v.queries, 1)
	require.Equal(t, before.Revision, c.listing.Revision)
	require.Same(t, &before.Proxies[0], &c.listing.Proxies[0], "the listing is reused")

	v.change(v.records[1], "10.0.0.2")
	v.closeRun(v.records[2], terminated)
	v.start("e", "run-e")
	v.advance(closeInterval)
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.2", "d 10.0.0.1", "e 10.0.0.1")
	require.Zero(t, v.scanQueries())
	require.NotEqual(t, before.Revision, c.listing.Revision)
	require.Len(t, before.Proxies, 4, "a returned listing is immutable")
	require.Equal(t, "10.0.0.1", before.Proxies[1].Status.IP)
}

// An idle fleet has no recent timestamps, so server time comes from the last closed workflow.
func TestFollow_AdvancesWindowWhenIdle(t *testing.T) {
	t.Parallel()
	v := &fakeVisibility{t: t, now: noon}
	for _, name := range []string{"a", "b", "c"} {
		v.start(name, "run-"+name)
	}
	c := NewCache(visibility.NewReader(v))
	c.Lag = testLag
	c.now = func() time.Time { return v.now.Add(-time.Hour) }
	for range 60 {
		v.advance(clockSampleInterval)
		v.lastCompleted = v.now.Add(-clockSampleInterval / 2)
		v.requireProxies(c, withIP("10.0.0.1", "a", "b", "c")...)
		require.Equal(t, v.lastCompleted.Add(-testLag), c.since)
	}
	v.queries = nil
	v.advance(clockSampleInterval / 2)
	v.change(v.records[1], "10.0.0.2")
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.2", "c 10.0.0.1")
	require.NotContains(t, v.queries, completedQuery, "the clock is sampled once per interval")
}

func TestFollow_SeesLateRows(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c")
	late := v.start("d", "run-d")
	late.hidden = true
	v.change(v.records[0], "10.0.0.2")
	stale := *v.records[0]
	v.records[0].ip, v.records[0].changed = "10.0.0.1", noon
	v.advance(2 * time.Second)
	v.requireProxies(c, withIP("10.0.0.1", "a", "b", "c")...)
	v.advance(testLag - 3*time.Second)
	late.hidden, *v.records[0] = false, stale
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1", "c 10.0.0.1", "d 10.0.0.1")
}

func TestFollow_LateRowDoesNotReviveProxy(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.change(v.records[0], "10.0.0.2")
	before := *v.records[0]
	v.advance(time.Second)
	v.closeRun(v.records[0], enums.WORKFLOW_EXECUTION_STATUS_COMPLETED)
	v.requireProxies(c, "b 10.0.0.1")
	after := *v.records[0]
	*v.records[0] = before // a lagging replica
	v.advance(time.Second)
	v.requireProxies(c, "b 10.0.0.1")
	c.scanned, v.records[0].hidden = false, true
	v.advance(time.Second)
	v.requireProxies(c, "b 10.0.0.1")
	v.records[0].hidden = false
	v.advance(time.Second)
	v.requireProxies(c, "b 10.0.0.1")
	*v.records[0] = after
	recreated := v.start("a", "another")
	recreated.ip = "10.0.0.3"
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.3", "b 10.0.0.1")
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.3", "b 10.0.0.1")
}

func TestFollow_LateRowInScanKeepsNewerState(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	before := *v.records[0]
	v.change(v.records[0], "10.0.0.2")
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
	*v.records[0] = before
	c.scanned = false
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
}

func TestFollow_EvictsTombstones(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.closeRun(v.records[0], terminated)
	v.advance(closeInterval)
	v.requireProxies(c, "b 10.0.0.1")
	require.Len(t, c.store.entries, 2)
	for range 3 {
		v.advance(testLag)
		v.requireProxies(c, "b 10.0.0.1")
	}
	require.Len(t, c.store.entries, 1)
}

func TestFollow_KeepsProxyAcrossContinueAsNew(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.closeRun(v.records[0], continued)
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.1") // the next run is not visible yet
	next := v.start("a", "next")
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.1")
	v.change(next, "10.0.0.2")
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
	v.closeRun(next, terminated)
	v.advance(time.Second)
	v.requireProxies(c, "b 10.0.0.1")
}

func TestFollow_KeepsProxyRecreatedDuringPoll(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.afterQuery = func() {
		v.closeRun(v.records[0], terminated)
		recreated := v.start("a", "another") // has not published yet
		recreated.ip, recreated.changed = "10.0.0.2", time.Time{}
	}
	for range 2 {
		v.advance(verifyInterval)
		v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
	}
}

// A run that changes during a scan may appear on no page, or on two.
func TestFollow_KeepsProxyContinuedDuringScan(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c", "d")
	c.scanned = false
	v.afterQuery = func() {
		v.closeRun(v.records[3], continued)
		v.records = append([]*record{{}}, v.records...)
		*v.records[0] = *v.records[4]
		v.records[0].run, v.records[0].status, v.records[0].ip = "next", running, "10.0.0.2"
		v.records[0].started, v.records[0].changed, v.records[0].closed = v.now, v.now, time.Time{}
	}
	v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d 10.0.0.2")...)
}

func TestFollow_DropsProxyWithoutNextRun(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.closeRun(v.records[0], continued)
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.1")
	for range 3 {
		v.advance(testLag)
		_, err := c.Follow(t.Context())
		require.NoError(t, err)
	}
	v.requireProxies(c, "b 10.0.0.1")
}

func TestFollow_ScansAfterTwoWrongCounts(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"} // more than the rolling scan reaches
	v, c := newTestCache(t, names...)
	c.scanToken = nil
	v.records[0].hidden = true // a deleted workflow leaves no closed row
	for range 2 {
		v.advance(verifyInterval)
		v.requireProxies(c, withIP("10.0.0.1", names...)...)
	}
	v.queries = nil
	v.advance(time.Second)
	v.requireProxies(c, withIP("10.0.0.1", names[1:]...)...)
	require.Equal(t, 4, v.scanQueries())
	v.advance(time.Second)
	v.requireProxies(c, withIP("10.0.0.1", names[1:]...)...)
	require.Equal(t, 4, v.scanQueries(), "the count matches again")
}

func TestFollow_ToleratesOneWrongCount(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l", "m", "n", "o"}
	v, c := newTestCache(t, names...)
	c.scanToken = nil
	for _, hidden := range []bool{true, false, true, false} {
		v.records[14].hidden = hidden
		v.advance(verifyInterval)
		v.requireProxies(c, withIP("10.0.0.1", names...)...)
	}
	require.Equal(t, 4, v.scanQueries(), "one page per interval")
}

func TestFollow_RollingScanRepairsMissedChanges(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e", "f", "g"}
	v, c := newTestCache(t, names...)
	c.scanToken = nil
	v.records[6].ip = "10.0.0.9"
	v.records[0].status, v.records[0].closed = terminated, noon.Add(time.Minute)
	v.start("h", "run-h").changed = noon.Add(time.Minute)
	v.records[7].started = noon.Add(time.Minute)
	for range 3 { // the count matches
		v.advance(verifyInterval)
		_, err := c.Follow(t.Context())
		require.NoError(t, err)
	}
	want := append(withIP("10.0.0.1", names[1:6]...), "g 10.0.0.9", "h 10.0.0.1")
	for range 3 {
		v.advance(verifyInterval)
		_, err := c.Follow(t.Context())
		require.NoError(t, err)
	}
	v.requireProxies(c, want...)
	require.Equal(t, 6, v.scanQueries(), "one page per interval")
	v.advance(verifyInterval / 2)
	v.requireProxies(c, want...)
	require.Equal(t, 6, v.scanQueries(), "no page before the interval has passed")
}

func TestFollow_ScansWhileARunIsUndated(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c")
	old := v.start("d", "run-d")
	old.changed = time.Time{}
	v.advance(verifyInterval)
	v.requireProxies(c, withIP("10.0.0.1", "a", "b", "c", "d")...)
	old.ip = "10.0.0.2" // changes without setting ProxyChanged
	v.advance(verifyInterval)
	v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d 10.0.0.2")...)
	require.Equal(t, 2, v.scanQueries(), "only the rolling scan; the start-time query still covers it")
	v.advance(testLag)
	v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d 10.0.0.2")...)
	for _, ip := range []string{"10.0.0.3", "10.0.0.4"} {
		v.queries, old.ip = nil, ip
		v.advance(time.Second)
		v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d "+ip)...)
		require.Equal(t, 2, v.scanQueries(), "two pages")
		require.Len(t, v.queries, 2, "no query uses ProxyChanged, which may not exist")
	}
	v.closeRun(old, continued) // a newer worker takes over
	v.start("d", "next").ip = "10.0.0.4"
	v.advance(time.Second)
	v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d 10.0.0.4")...)
	v.queries = nil
	v.advance(time.Second)
	v.requireProxies(c, append(withIP("10.0.0.1", "a", "b", "c"), "d 10.0.0.4")...)
	require.Zero(t, v.scanQueries())
}

func TestFollow_IgnoresInheritedChangeTime(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.closeRun(v.records[0], continued)
	next := v.start("a", "next")
	next.changed = noon
	v.advance(2 * testLag)
	for _, ip := range []string{"10.0.0.2", "10.0.0.3", "10.0.0.4"} {
		next.ip = ip
		v.advance(time.Second)
		v.requireProxies(c, "a "+ip, "b 10.0.0.1")
	}
}

func TestFollow_WorksWithoutSearchAttribute(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t)
	for _, name := range []string{"a", "b"} {
		v.start(name, "run-"+name).changed = time.Time{}
	}
	v.advance(time.Hour)
	v.rejected = "ProxyChanged"
	for range 3 {
		v.advance(time.Second)
		v.requireProxies(c, withIP("10.0.0.1", "a", "b")...)
	}
}

func TestFollow_SurvivesRemovedSearchAttribute(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.rejected = "ProxyChanged"
	for _, ip := range []string{"10.0.0.2", "10.0.0.3"} {
		v.records[0].ip = ip
		v.advance(time.Second)
		v.requireProxies(c, "a "+ip, "b 10.0.0.1")
	}
}

func TestFollow_LosesNoChangeOnError(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c")
	v.failure = serviceerror.NewUnavailable("unreachable")
	for range 2 {
		v.advance(testLag)
		_, err := c.Follow(t.Context())
		require.ErrorIs(t, err, fleeterr.ErrUnavailable)
	}
	v.change(v.records[0], "10.0.0.2")
	v.closeRun(v.records[1], terminated)
	v.advance(3 * testLag)
	_, err := c.Follow(t.Context())
	require.ErrorIs(t, err, fleeterr.ErrUnavailable)
	v.failure = nil
	v.requireProxies(c, "a 10.0.0.2", "c 10.0.0.1")
}

func TestFollow_RestartsScanOnExpiredToken(t *testing.T) {
	t.Parallel()
	names := []string{"a", "b", "c", "d", "e"}
	v, c := newTestCache(t, names...)
	require.NotEmpty(t, c.scanToken, "a rolling scan is in progress")
	v.expired = true
	v.advance(verifyInterval)
	_, err := c.Follow(t.Context())
	require.ErrorContains(t, err, "expired")
	v.advance(verifyInterval)
	v.requireProxies(c, withIP("10.0.0.1", names...)...)
}

func TestFollow_RepeatsFailedScan(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t)
	v.start("a", "run-a")
	v.failure = serviceerror.NewUnavailable("unreachable")
	_, err := c.Follow(t.Context())
	require.ErrorIs(t, err, fleeterr.ErrUnavailable)
	v.failure = nil
	v.requireProxies(c, "a 10.0.0.1")
}

func TestFollow_SkipsCorruptMemo(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.change(v.records[0], "")
	v.records[0].memo = &common.Payload{Metadata: map[string][]byte{"encoding": []byte("json/plain")}, Data: []byte("{")}
	v.advance(time.Second)
	for range 3 {
		v.requireProxies(c, "b 10.0.0.1")
		v.advance(time.Second)
	}
	require.Zero(t, c.mismatches, "the run still counts")
	v.records[0].memo = nil
	v.change(v.records[0], "10.0.0.2")
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
}

func TestFollow_DecodesOnlyChangedMemos(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	before := decodedProxies(c)
	v.change(v.records[0], "10.0.0.1") // same memo, new timestamp
	v.change(v.records[1], "10.0.0.2")
	v.advance(time.Second)
	v.requireProxies(c, "a 10.0.0.1", "b 10.0.0.2")
	got := decodedProxies(c)
	require.Same(t, before["a"], got["a"])
	require.NotSame(t, before["b"], got["b"])
}

// decodedProxies returns a pointer per proxy that changes whenever its memo is decoded.
func decodedProxies(c *Cache) map[string]*v1.Condition {
	entries := map[string]*v1.Condition{}
	for _, l := range c.store.entries {
		entries[l.proxy.Metadata.Name] = &l.proxy.Status.Conditions[0]
	}
	return entries
}

func TestFollow_FailsWithoutCodecKey(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	c.reader.Converter = keylessConverter{c.reader.Converter}
	v.change(v.records[0], "10.0.0.2")
	for range 2 {
		v.advance(time.Second)
		_, err := c.Follow(t.Context())
		require.True(t, codec.IsUnreadable(err), "%v", err)
	}
	c.reader.Converter = converter.GetDefaultDataConverter()
	v.advance(testLag)
	v.requireProxies(c, "a 10.0.0.2", "b 10.0.0.1")
}

// keylessConverter fails like a codec that has no key.
type keylessConverter struct{ converter.DataConverter }

func (keylessConverter) FromPayload(*common.Payload, any) error {
	return converter.NewWorkflowTaskFailureError(errors.New("no key"))
}

func TestFollowSince_SharesUpdatesAndPausesBetweenThem(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a")
	before := c.updatedAt
	v.start("b", "b1")
	listing, err := c.FollowSince(t.Context(), before)
	require.NoError(t, err)
	require.Len(t, listing.Proxies, 1, "the last update is recent enough")

	v.advance(time.Millisecond)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	listing, err = c.FollowSince(cancelled, c.now())
	require.NoError(t, err, "a quick update for Follow begins no pause")
	require.Len(t, listing.Proxies, 2)

	v.advance(time.Millisecond)
	_, err = c.Follow(t.Context())
	require.NoError(t, err)
	v.start("c", "c1")
	v.advance(time.Millisecond)
	_, err = c.FollowSince(cancelled, c.now())
	require.ErrorIs(t, err, context.Canceled, "it waits for the pause to end, which Follow does not shorten")

	v.advance(minRest)
	listing, err = c.FollowSince(t.Context(), c.now())
	require.NoError(t, err)
	require.Len(t, listing.Proxies, 3)
}

// Visibility records the close of a run and the start of the next one separately.
func TestFollow_ScanKeepsProxyBetweenRuns(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.closeRun(v.records[0], continued)
	v.closeRun(v.records[1], terminated)
	c.mismatches = maxMismatches
	v.requireProxies(c, "a 10.0.0.1")
}
