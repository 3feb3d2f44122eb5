package sitesapi

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
	"github.com/egressfleet/egressfleet/providers/shared/price"
)

type fixedGateway struct {
	Gateway
	statistics v1.Statistics
}

func (g fixedGateway) Statistics(sitestats.Query) v1.Statistics { return g.statistics }

// servedStatistics returns what the API makes of its gateway's statistics.
func servedStatistics(t *testing.T, s v1.Statistics, prices price.ByProvider) v1.Statistics {
	t.Helper()
	h := &Handler{
		Gateway: fixedGateway{statistics: s},
		Prices:  func(context.Context) price.ByProvider { return prices },
	}
	served, err := h.localStatistics(access.With(t.Context(), access.Everything()), openapi.ListSitesParams{})
	require.NoError(t, err)
	return served
}

func TestLocalStatistics_PricesOnlyTheBudgetOfAProvider(t *testing.T) {
	t.Parallel()
	prices := price.ByProvider{"aws": {Currency: "USD", Other: v1.InstancePrice{TrafficPerTB: new(90.0)}}}
	budgets := servedStatistics(t, v1.Statistics{Budgets: []v1.Budget{
		{Provider: "aws", UsedBytes: 500e9}, {Provider: v1.ListProvider, UsedBytes: 1e9}, {Token: "aws", UsedBytes: 1e9},
	}}, prices).Budgets
	require.InDelta(t, 45, budgets[0].Cost["USD"], 0.001)
	require.Empty(t, budgets[1].Cost)
	require.Empty(t, budgets[2].Cost)
}

func TestLocalStatistics_PassesOnWhatIsWrongWithSignatures(t *testing.T) {
	t.Parallel()
	signing := v1.Signing{DirectoryError: "has expired", Unverifiable: true}
	require.Equal(t, signing, servedStatistics(t, v1.Statistics{Signing: signing}, nil).Signing)
}
