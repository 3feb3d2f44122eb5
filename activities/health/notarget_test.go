package health

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// targetlessFleet is proxies without a target, on a network in memory.
type targetlessFleet struct {
	Fleet
	proxies   []v1.Proxy
	behaviour map[string]string // by address
	reports   map[string]Report // by name
}

// newTargetlessFleet takes proxies such as "gcp new refuses": the provider, the health so far and the behaviour.
func newTargetlessFleet(description string) *targetlessFleet {
	f := &targetlessFleet{behaviour: map[string]string{}, reports: map[string]Report{}}
	for i, text := range strings.Split(description, ", ") {
		words := strings.Fields(text)
		p := map[string]v1.Proxy{
			"new":      withHealth(nil, v1.ConditionUnknown, v1.ReasonNotProbed, longAgo),
			"upgraded": withHealth(nil, v1.ConditionUnknown, v1.ReasonNoTarget, longAgo),
			"healthy":  withHealth(&yes, v1.ConditionTrue, v1.ReasonNoTarget, longAgo),
			"out":      withHealth(&no, v1.ConditionFalse, v1.ReasonUnreachable, longAgo),
		}[words[1]]
		p.Metadata.Name = fmt.Sprint("p", i)
		p.Spec.Provider = words[0]
		p.Spec.HealthCheck.ReplaceAfter = "1m"
		p.Status.IP = fmt.Sprint("192.0.2.", i+1)
		f.proxies = append(f.proxies, p)
		f.behaviour[probe.ProxyOf(p).Address] = words[2]
	}
	return f
}

func (f *targetlessFleet) Page(context.Context, int, []byte) ([]v1.Proxy, error) {
	return f.proxies, nil
}

func (f *targetlessFleet) Report(_ context.Context, p v1.Proxy, r Report) error {
	f.reports[p.Metadata.Name] = r
	return nil
}

type addressedConn struct {
	net.Conn
	remote net.Addr
}

func (c addressedConn) RemoteAddr() net.Addr { return c.remote }

func (f *targetlessFleet) dial(_ context.Context, _, address string) (net.Conn, error) {
	remote := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
	switch f.behaviour[address] {
	case "refuses":
		return nil, &net.OpError{Op: "dial", Addr: remote, Err: syscall.ECONNREFUSED}
	case "drops":
		return nil, &net.OpError{Op: "dial", Addr: remote, Err: syscall.ETIMEDOUT}
	}

	client, server := net.Pipe()
	go func() {
		defer func() { _ = server.Close() }()
		_, _ = server.Read(make([]byte, 1<<16))
		switch f.behaviour[address] {
		case "responds":
			_, _ = io.WriteString(server, "HTTP/1.1 400 Bad Request\r\n\r\n")
		case "hangs":
			_, _ = io.Copy(io.Discard, server)
		}
	}()
	return addressedConn{client, remote}, nil
}

func (f *targetlessFleet) activities() *Activities {
	otherAddresses := func(context.Context) (all []string) {
		for address := range f.behaviour {
			all = append(all, address)
		}
		return all
	}
	return &Activities{
		Fleet: f, Prober: &probe.Prober{Dial: f.dial, OtherAddresses: otherAddresses},
		TargetOf: func(string) probe.Target { return probe.Target{} },
	}
}

func (f *targetlessFleet) runRound(t *testing.T) (report BatchReport) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var err error
		report, err = activitytest.Run[BatchReport](t, f.activities().ProbeBatch, []byte(nil))
		require.NoError(t, err)
	})
	return report
}

func summarize(r Report) string {
	switch {
	case r.Reason == "":
		return "-"
	case r.Undecided:
		return "unknown " + r.Reason
	case r.Healthy:
		return "in " + r.Reason
	default:
		return "out " + r.Reason
	}
}

func TestProbeBatch_WithoutATargetWithdrawsOnlyWhatTheWorkerCouldReach(t *testing.T) {
	t.Parallel()
	for proxies, want := range map[string]string{
		"a new responds, a new refuses":           "in NoTarget, out Unreachable",
		"a healthy responds, a upgraded hangs":    "-, out Unreachable",
		"a healthy responds, a upgraded drops":    "-, out Unreachable",
		"a healthy responds, a new closes":        "-, unknown NoTarget",
		"a healthy refuses":                       "out Unreachable",
		"a healthy drops, b healthy responds":     "out Unreachable, -",
		"a out responds, a out refuses":           "in NoTarget, -",
		"a upgraded drops, a upgraded drops":      "-, -",
		"a upgraded refuses, a upgraded drops":    "-, -",
		"a upgraded hangs, a new refuses":         "-, unknown NoTarget",
		"a upgraded drops, b upgraded responds":   "-, in NoTarget",
		"a upgraded refuses, b upgraded responds": "-, in NoTarget",
		"a healthy drops":                         "in Inconclusive",
		"a out drops":                             "unknown NoTarget", // as after the removal of a target
	} {
		t.Run(proxies, func(t *testing.T) {
			t.Parallel()
			f := newTargetlessFleet(proxies)
			f.runRound(t)
			var got []string
			for _, p := range f.proxies {
				got = append(got, summarize(f.reports[p.Metadata.Name]))
			}
			require.Equal(t, want, strings.Join(got, ", "))
		})
	}
}

func TestProbeBatch_WithoutATargetReplacesTheFewThatAreDead(t *testing.T) {
	t.Parallel()
	f := newTargetlessFleet("a out refuses, a out hangs, a healthy responds, a healthy responds, b upgraded refuses")
	for i := range f.proxies {
		since := &f.proxies[i].Status.Conditions[0].LastTransitionTime
		*since = since.AddDate(-100, 0, 0) // before synctest's clock begins
	}
	report := f.runRound(t)
	require.Len(t, report.Failing, 2)
	require.Equal(t, map[string]Tally{"a": {Passed: 2, Failed: 2}, "b": {Undecided: 1}}, report.Tallies)
}

func TestProbeBatch_WithoutATargetWithdrawsAProxyThatLacksItsTLS(t *testing.T) {
	t.Parallel()
	f := newTargetlessFleet("a new responds")
	f.proxies[0].Spec.TLS = &v1.SecretRef{Name: "tls", Key: "pem"}
	f.proxies[0].Status.Certificate.SHA256 = strings.Repeat("0", 64)
	f.runRound(t)
	require.Equal(t, "out ProxyTLSFailed", summarize(f.reports["p0"]))
}

func TestAwaitFirstProbe_WithoutATargetRecordsAMembersResponse(t *testing.T) {
	t.Parallel()
	for behaviour, want := range map[string]string{
		"responds": "in NoTarget", "closes": "unknown NoTarget", "refuses": "unknown Unreachable",
	} {
		f := newTargetlessFleet("a new " + behaviour)
		f.proxies[0].Metadata.Pool = "pool"
		report, err := activitytest.Run[Report](t, f.activities().AwaitFirstProbe, FirstProbeInput{Proxy: f.proxies[0]})
		require.NoError(t, err)
		require.Equal(t, want, summarize(report))
		require.Equal(t, behaviour != "refuses", report.PortOpen)
	}
}
