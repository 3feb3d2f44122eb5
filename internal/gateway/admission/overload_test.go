package admission

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

func TestAdviceFor_AsksForFewerWorkersOnlyIfThereAreMore(t *testing.T) {
	t.Parallel()
	overload := &pacing.Overload{FittingRequests: 1, FittingTimeout: time.Minute}
	require.Equal(t, "raise the client's timeout to 60s", adviceFor(overload, time.Hour, 1))
	for _, workers := range []int{0, 2} {
		require.Contains(t, adviceFor(overload, time.Hour, workers), "workers for this site to 1")
	}
}
