package health

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/activitytest"
)

// slowFleet has one proxy on each page. Its reports are slow, so a batch goes on after its only probe has ended.
type slowFleet struct {
	Fleet
	batchStarts chan time.Time
}

func (f slowFleet) Page(context.Context, int, []byte) ([]v1.Proxy, error) {
	f.batchStarts <- time.Now()
	return []v1.Proxy{{Status: v1.ProxyStatus{IP: "127.0.0.1"}}}, nil
}

func (slowFleet) Report(context.Context, v1.Proxy, Report) error {
	<-time.After(5 * headStart)
	return nil
}

func TestProbeBatch_ExtendsHeadStartAfterProbeEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		fleet := slowFleet{batchStarts: make(chan time.Time, 2)}
		noTarget := func(string) probe.Target { return probe.Target{} } // such a probe ends at once
		a := &Activities{Fleet: fleet, Prober: new(probe.Prober), TargetOf: noTarget}
		var batches sync.WaitGroup
		for range 2 {
			batches.Go(func() {
				_, err := activitytest.Run[BatchReport](t, a.ProbeBatch, []byte(nil))
				assert.NoError(t, err)
			})
		}
		batches.Wait()

		first := <-fleet.batchStarts
		second := <-fleet.batchStarts
		require.Equal(t, 2*headStart, second.Sub(first))
	})
}
