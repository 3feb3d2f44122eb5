package teardown

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
)

// closedRegion is a provider whose account may not use the region east.
type closedRegion struct{ providers.Provider }

func (closedRegion) Check(context.Context) []providers.TargetStatus {
	return []providers.TargetStatus{
		{Target: "east", Reason: providers.ReasonForbidden, Message: "east is not enabled"},
		{Target: "west"},
	}
}

func TestGaps_AreRetriedUnlessTheirOwnLocationIsRefused(t *testing.T) {
	t.Parallel()
	without := func(unread ...string) error {
		return Gaps{Unread: unread, Refusal: refusalOf(t.Context(), closedRegion{}, unread)}.Err()
	}
	require.ErrorContains(t, without("regions/east"), "east is not enabled")
	require.False(t, retry.MayPass(without("regions/east")))
	require.True(t, retry.MayPass(without("regions/west")))
}
