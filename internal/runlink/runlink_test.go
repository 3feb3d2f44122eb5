package runlink

import (
	"fmt"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func listenUnix(t *testing.T) *net.UnixListener {
	t.Chdir(t.TempDir())
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: "runs.sock"})
	require.NoError(t, err)
	t.Cleanup(func() { _ = l.Close() })
	return l
}

func TestLink_LendsThePortAndOutlastsTheRun(t *testing.T) {
	socket := listenUnix(t)
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer port.Close()
	early, err := net.Dial("tcp", port.Addr().String())
	require.NoError(t, err)
	defer early.Close()

	hello := Hello{UID: 7, Token: "shop", Key: []byte("key")}
	run, err := Dial(t.Context(), "runs.sock", hello, port)
	require.NoError(t, err)
	defer run.Close()
	run.WindDown(WindDown{EndsInKill: true}) // which the worker reads together with the Hello
	conn, err := socket.AcceptUnix()
	require.NoError(t, err)
	worker, err := Accept(conn)
	require.NoError(t, err)
	defer worker.Port.Close()
	require.Equal(t, hello, worker.Hello)
	queued, err := worker.Port.Accept()
	require.NoError(t, err)
	defer queued.Close()
	require.Equal(t, early.LocalAddr().String(), queued.RemoteAddr().String())

	run.End()
	var windDowns []WindDown
	worker.AwaitEnd(func(w WindDown) { windDowns = append(windDowns, w) })
	require.Equal(t, []WindDown{{EndsInKill: true}}, windDowns)
	worker.Send(Message{Kind: Ended})
	require.NoError(t, conn.Close())
	last, ok := run.Receive()
	require.True(t, ok)
	require.Equal(t, Ended, last.Kind)
	_, ok = run.Receive()
	require.False(t, ok)
}

func TestAccept_RefusesALinkWithoutAPort(t *testing.T) {
	socket := listenUnix(t)
	client, err := net.Dial("unix", "runs.sock")
	require.NoError(t, err)
	defer client.Close()
	_, err = client.Write([]byte("\n{}\n"))
	require.NoError(t, err)
	conn, err := socket.AcceptUnix()
	require.NoError(t, err)
	defer conn.Close()
	_, err = Accept(conn)
	require.ErrorContains(t, err, "port has not arrived")
}

func TestTraffic_LosesNoCountBeyondItsBounds(t *testing.T) {
	var sum Traffic
	for i := range maxSites + 5 {
		var more Traffic
		more.Site(fmt.Sprint(i, ".example")).Requests = 2
		more.Site("0.example").Requests++
		more.AddRejections(fmt.Sprint("reason ", i), 1)
		sum.Add(&more)
	}
	require.Len(t, sum.Sites, maxSites+1)
	require.EqualValues(t, 10, sum.Sites[Others].Requests)
	require.EqualValues(t, maxSites+5+2, sum.Sites["0.example"].Requests)
	require.EqualValues(t, maxSites+5-maxReasons, sum.Rejections[Others])
}

func TestSite_AddsEveryField(t *testing.T) {
	more := &Site{
		Requests: 1, Failures: map[string]int64{"denied": 2}, Statuses: map[int]int64{403: 3},
		Refusals: map[v1.Rule]int64{v1.RuleDeny: 4}, SentBytes: 5, ReceivedBytes: 6, Hidden: true, Uncounted: true,
		Unenforced: []v1.Limit{v1.LimitRate}, Unsigned: []v1.UnsignedReason{v1.UnsignedToken},
	}
	sum := NewSite()
	sum.Add(more)
	sum.Add(more)
	sum.Add(NewSite())
	require.Equal(t, &Site{
		Requests: 2, Failures: map[string]int64{"denied": 4}, Statuses: map[int]int64{403: 6},
		Refusals: map[v1.Rule]int64{v1.RuleDeny: 8}, SentBytes: 10, ReceivedBytes: 12, Hidden: true, Uncounted: true,
		Unenforced: more.Unenforced, Unsigned: more.Unsigned,
	}, sum)
}

func TestExcuseWaits_KeepsTheLossesThatWereNoWait(t *testing.T) {
	refused := Request{Miss: MissedByRule}
	late := Request{Miss: MissedInQueue, Queue: QueueOfRate, IsLate: true}
	unsent := Request{Miss: MissedUnsent}
	traffic := Traffic{Requests: []Request{
		refused, {Miss: MissedInQueue, Queue: QueueOfRate}, late, {Miss: MissedWithoutExit}, {},
	}}
	traffic.ExcuseWaits()
	require.Equal(t, []Request{refused, unsent, late, unsent, {}}, traffic.Requests)
}
