package gatewayenv

import (
	"io"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func at(second int64) time.Time { return time.Unix(second, 0) }

func served(ip string, start, end int64) request {
	return request{
		plan: plan{protocol: connect}, visit: visit{exitIP: ip, deliveries: 1}, start: at(start), end: at(end),
	}
}

func failed(p protocol, ip, nextHop string, start, end int64) request {
	r := served(ip, start, end)
	r.protocol, r.nextHop, r.err = p, nextHop, io.ErrUnexpectedEOF
	return r
}

// passingRun disrupts three proxies at second 100, with one request in each, and a keep-alive
// tunnel in the one that drains.
func passingRun() observations {
	reused := served("r", 100, 101)
	reused.protocol, reused.reused = keepAlive, true
	return observations{
		faults: []fault{
			{kind: Replaced, proxy: "default/r", ip: "r", at: at(100)},
			{kind: Killed, proxy: "default/k", ip: "k", at: at(100)},
			{kind: Frozen, proxy: "default/f", ip: "f", at: at(100)},
		},
		requests: []request{
			served("r", 99, 105), failed(socks5, "k", "", 99, 100), failed(socks5, "f", "", 99, 120), reused,
		},
		siteFaults: passingSiteFaults(),
		required:   []FaultKind{Replaced, Killed, Frozen},
		baseline:   resources{10, 30}, final: resources{10, 29},
	}
}

func TestEvaluate_ExcusesFailuresOnlyWithEvidence(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request request
		excused bool
	}{
		"seen by the site":             {failed(plainGET, "k", "", 99, 101), true},
		"named by the gateway":         {failed(plainPOST, "", "default/k", 99, 101), true},
		"only at the same time":        {failed(connect, "", "", 99, 101), false},
		"on another proxy":             {failed(connect, "x", "", 99, 101), false},
		"site contradicts gateway":     {failed(connect, "x", "default/k", 99, 101), false},
		"failed again after failover":  {failed(plainGET, "k", "default/x", 99, 101), false},
		"before the kill":              {failed(connect, "k", "", 98, 99), false},
		"after the kill":               {failed(plainPOST, "", "default/k", 101, 102), false},
		"on a draining proxy":          {failed(connect, "r", "", 99, 102), false},
		"keep-alive, cut by a drain":   {failed(keepAlive, "r", "default/r", 115, 116), false},
		"keep-alive, cut by a kill":    {failed(keepAlive, "", "default/k", 100, 101), true},
		"POST to an undetected freeze": {failed(plainPOST, "", "default/f", 105, 115), false},
		"POST to a known freeze":       {failed(plainPOST, "", "default/f", 115, 125), false},
		"GET to an undetected freeze":  {failed(plainGET, "", "default/f", 105, 115), false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := passingRun()
			o.requests = append(o.requests, c.request)
			require.Equal(t, c.excused, evaluate(o).report("test").Print(io.Discard))
		})
	}
}

func TestEvaluate_ReportsEachViolation(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*observations){
		"corrupt": func(o *observations) {
			o.requests = append(o.requests, o.requests[1])
			o.requests[1].err = errCorrupt
		},
		"replayed":             func(o *observations) { o.requests[0].protocol, o.requests[0].deliveries = plainPOST, 2 },
		"direct connection":    func(o *observations) { o.direct = []string{"127.0.0.1:1"} },
		"left over":            func(o *observations) { o.leftovers = []string{"a"} },
		"descriptors:11":       func(o *observations) { o.final.descriptors = 11 },
		"goroutines:31":        func(o *observations) { o.final.goroutines = 31 },
		"not settled":          func(o *observations) { o.violations = []string{"not settled"} },
		"on a replaced proxy":  func(o *observations) { o.requests[0].end = at(101) },
		"no keep-alive tunnel": func(o *observations) { o.requests[3].reused = false },
		"on a killed proxy":    func(o *observations) { o.requests[1].err = nil },
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			o := passingRun()
			change(&o)
			requireOnlyMessage(t, o, want)
		})
	}
}

func requireOnlyMessage(t *testing.T, o observations, want string) {
	t.Helper()
	report := evaluate(o).report("test")
	require.False(t, report.Print(io.Discard))
	messages := slices.Concat(report.Gaps, report.Violations)
	require.Len(t, messages, 1)
	require.Contains(t, messages[0], want)
}

func TestEvaluate_StickyIDLeavesOnlyDisruptedProxy(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		a, b  request
		moved int
	}{
		"stays":                   {served("x", 1, 2), served("x", 3, 4), 0},
		"leaves after the fault":  {served("r", 1, 2), served("x", 103, 104), 0},
		"leaves before the fault": {served("r", 1, 2), served("x", 3, 4), 1},
		"slow request ends last":  {served("x", 102, 103), served("r", 99, 105), 0},
		"taken by a new instance": {served("x", 110, 111), served("r", 130, 131), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := passingRun()
			c.a.session, c.b.session = "s", "s"
			o.requests = append(o.requests, c.a, c.b)
			require.Equal(t, c.moved, evaluate(o).moved)
		})
	}
}

func TestEvaluate_SlowRequestDoesNotStandForThePin(t *testing.T) {
	t.Parallel()
	for _, exit := range []string{"r", "x"} {
		o := passingRun()
		// The first request was routed to x while r was down, and r took the id once it was back.
		for _, r := range []request{served("r", 103, 104), served("x", 101, 107), served(exit, 108, 109)} {
			r.session = "s"
			o.requests = append(o.requests, r)
		}
		require.Zero(t, evaluate(o).moved, exit)
	}
}
