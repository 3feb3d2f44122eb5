package admission

import (
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/egressfleet/egressfleet/api/feedback"
	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

const (
	// newsGap is the least time between two messages of one gateway, as in package peering.
	newsGap = 5 * time.Millisecond
	// turnaround is the time from a response at one gateway to the crawler's next request at another. News needs one hop
	// where that needs two.
	turnaround = 3 * time.Millisecond
)

// simulatedPeer is a gateway's link to the others. Package peering would take minutes to simulate the scoreboard's
// hours, and its own tests cover the transport.
type simulatedPeer struct {
	id       string
	calendar *pacing.Calendar
	// latency is that of each message from or to the gateway. It differs from gateway to gateway, so that the scheduler
	// has no ties to break.
	latency time.Duration
}

func (simulatedPeer) Stretch() float64 { return 1 }

func (p simulatedPeer) Reserve(c pacing.Claim) pacing.Window {
	asked := time.Now()
	c.Length += 4 * p.latency
	<-time.After(p.latency)
	wait, booked := p.calendar.Book(p.id, c)
	<-time.After(p.latency)

	w := pacing.Window{Opens: time.Now().Add(wait)}
	if booked {
		w.Closes = asked.Add(wait + c.Length)
		w.RenewAt = w.Closes.Add(-4 * p.latency)
	}
	return w
}

// simulateGateways is simulate for some peers with the same rules.
func simulateGateways(t *testing.T, rules string, count int, test func([]*fixture)) {
	if count == 1 {
		simulate(t, rules, func(_ *testing.T, f *fixture) { test([]*fixture{f}) })
		return
	}
	synctest.Test(t, func(t *testing.T) {
		calendar := new(pacing.Calendar)
		var gateways []*fixture
		var links []simulatedPeer
		for i := range count {
			link := simulatedPeer{id: strconv.Itoa(i), calendar: calendar, latency: time.Duration(500_003 + i*i*170_047)}
			links = append(links, link)
			gateways = append(gateways, newFixture(t, rules, pacing.NewShared(link.id, link)))
		}

		var running sync.WaitGroup
		for i, f := range gateways {
			f.peers = gateways
			running.Go(func() { f.spreadNews(links[i].latency) })
		}
		t.Cleanup(func() {
			running.Wait()
			<-time.After(time.Second) // for the last reservations
		})
		test(gateways)
	})
}

// spreadNews runs until the test ends.
func (f *fixture) spreadNews(latency time.Duration) {
	ctx := f.t.Context()
	var told pacing.Position
	for {
		select {
		case <-f.pacer.Changed():
		case <-ctx.Done():
			return
		}
		<-time.After(time.Microsecond) // for the other changes of the same instant
		var news pacing.News
		news, told = f.pacer.Tell(told, 100)
		<-time.After(latency)
		for _, peer := range f.peers {
			if peer != f {
				peer.pacer.Hear(news, peer.TakePeersPause)
			}
		}
		if sleep.For(ctx, newsGap) != nil {
			return
		}
	}
}

// report is a client's report to f, which its peers hear of in their next round.
func (f *fixture) report(limit feedback.RateLimit) {
	f.takeRateLimit(limit)
	limit.Relayed = true
	limit.At = limit.At.Add(time.Millisecond) // its time in transit
	for _, peer := range f.peers {
		if peer != f {
			time.AfterFunc(time.Second/2, func() { peer.takeRateLimit(limit) })
		}
	}
}
