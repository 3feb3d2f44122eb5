package aws_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
	"github.com/egressfleet/egressfleet/testsuite/harness/httpfault"
)

func TestInventory_OmitsARegionWhoseAnswerHasNoEnd(t *testing.T) {
	t.Parallel()
	const start, end = "<DescribeInstancesResponse><reservationSet/>", "</DescribeInstancesResponse>"
	for want, handler := range map[string]http.HandlerFunc{
		"larger than the limit of 64 MiB": httpfault.Oversized("text/xml", start, providerkit.MaxResponseBytes, end),
		"repeats a page":                  answer(http.StatusOK, start+"<nextToken>same</nextToken>"+end),
	} {
		t.Run(want, func(t *testing.T) {
			if testing.Short() && want != "repeats a page" {
				t.Skip("it reads up to the limit")
			}
			f := newFixture(t)
			f.intercept(func(r *http.Request) bool { return inRegion(region)(r) && calls("DescribeInstances")(r) }, handler)
			_, err := f.Inventory(t.Context())
			require.ErrorContains(t, err, want)
			require.ErrorIs(t, err, providers.ErrTransient)

			inventory, err := f.reopen(installation, twoRegions).Inventory(t.Context())
			require.NoError(t, err)
			require.Equal(t, []string{region}, inventory.Omitted)
		})
	}
}

func TestRole_FailsIfTheIssuersAnswerIsTooLarge(t *testing.T) {
	oversized := httpfault.Oversized("text/xml", "<Response>", providerkit.MaxCredentialsBytes, "</Response>")
	f := newRoleFixture(t, sourceKeys, oversized)
	_, err := f.ListByTag(t.Context())
	require.ErrorContains(t, err, "larger than the limit of 1 MiB")
	require.ErrorIs(t, err, providers.ErrTransient)
}
