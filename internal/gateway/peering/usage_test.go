package peering

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

func counted(writer string, bytes int64) usage.Record {
	key := usage.Key{Subject: usage.Subject{Token: "shop"}, Day: "2000-01-01", Writer: writer}
	return usage.Record{{Key: key, Bytes: bytes}}
}

func (n *node) total() (bytes int64) {
	record, _ := n.ledger.Record()
	for _, count := range record {
		bytes += count.Bytes
	}
	return bytes
}

func TestUsage_ReachesEachPeerWithinASecondAndOnlyWithBudgets(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(3)
		nodes[0].ledger.Merge(counted("a", 5))
		nodes[1].ledger.Merge(counted("b", 7))
		advance(5 * time.Second)
		require.Zero(t, nodes[2].total())

		for _, n := range nodes {
			n.ledger.setBudgets()
		}
		nodes[2].ledger.Merge(counted("c", 100))
		advance(roundInterval + 10*time.Millisecond)
		for _, n := range nodes {
			require.EqualValues(t, 112, n.total())
		}
	})
}

func TestUsage_NewGatewayIsCompleteOnlyWithTheWholeRecord(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		const counts = 2*maxCounts + 1
		first := c.startAll(1)[0]
		var record usage.Record
		for i := range counts {
			record = append(record, counted(strconv.Itoa(i), 1)...)
		}
		first.ledger.setBudgets()
		first.ledger.Complete(record)

		c.list(1, 2)
		second := c.start(2)
		second.ledger.setBudgets()
		for range 500 {
			advance(10 * time.Millisecond)
			if _, complete := second.ledger.Record(); complete {
				break
			}
		}
		require.EqualValues(t, counts, second.total())

		advance(5 * time.Second)
		_, complete := second.ledger.Record()
		require.True(t, complete)
		before := first.received.Load() + second.received.Load()
		advance(5 * time.Second)
		require.Less(t, first.received.Load()+second.received.Load()-before, int64(500), "nothing is sent again")
	})
}

// Gateways that start together while Temporal is down would otherwise all count from zero.
func TestUsage_IncompleteGatewaysDoNotCompleteEachOther(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		for _, n := range nodes {
			n.ledger.setBudgets()
		}
		nodes[0].ledger.Merge(counted("a", 5))
		advance(5 * time.Second)
		for _, n := range nodes {
			require.EqualValues(t, 5, n.total())
			_, complete := n.ledger.Record()
			require.False(t, complete)
		}
	})
}

func TestUsage_LeavingGatewayStillHearsAndSendsItsLastCounts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		for _, n := range nodes {
			n.ledger.setBudgets()
		}
		nodes[0].Leave()
		nodes[1].ledger.Merge(counted("b", 7))
		advance(2500 * time.Millisecond)
		require.EqualValues(t, 7, nodes[0].total())

		nodes[0].ledger.Merge(counted("a", 5))
		nodes[0].stop()
		require.EqualValues(t, 12, nodes[1].total())
	})
}
