package feedback_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/feedbackmsg"
)

func TestStore_StoresBansAgainOnlyAfterALoss(t *testing.T) {
	t.Parallel()
	for losses := range 2 {
		f := newFixture()
		until := epoch.Add(10 * time.Minute)
		for _, f.bans = range []feedbackmsg.Snapshot{
			{Revision: 1, Bans: map[string]map[string]int64{"shop.test": {"192.0.2.1": until.Unix()}}},
			{Revision: 1},
			{Revision: 2, Losses: int64(losses)},
		} {
			f.Load(t.Context())
		}
		stop := f.start(t, false)
		stop()

		require.Len(t, f.batches, losses)
		for _, batch := range f.batches {
			require.Empty(t, batch.Reports)
			require.Len(t, batch.Bans, 1)
			require.Equal(t, "192.0.2.1", batch.Bans[0].Key)
			require.Equal(t, until, batch.Bans[0].At.Add(batch.Policy.BanFor))
		}
	}
}
