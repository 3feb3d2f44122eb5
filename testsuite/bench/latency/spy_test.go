package latency

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestSpyProvider_ReportsDeleteAndGet(t *testing.T) {
	t.Parallel()
	b := newSpyProvider(fake.New(idle))
	id, err := b.Create(t.Context(), providers.CreateRequest{Name: "p-1", UID: "u", Port: port})
	require.NoError(t, err)
	require.False(t, b.wasPolled(id))
	_, err = b.Get(t.Context(), id)
	require.NoError(t, err)
	require.True(t, b.wasPolled(id))

	start := time.Now()
	deleted := b.notifyDelete(id)
	require.NoError(t, b.Delete(t.Context(), id))
	require.False(t, (<-deleted).Before(start))
	require.NoError(t, b.Delete(t.Context(), id), "a Delete without a listener must not block")
	require.Empty(t, b.Instances())
}
