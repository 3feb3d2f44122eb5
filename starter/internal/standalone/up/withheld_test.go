package up

import (
	"errors"
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/backend/retry"
	"github.com/egressfleet/egressfleet/starter/internal/manifest"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/foldertest"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

var errOutage = errors.New("503")

// withStandby also has a working provider that no Pool uses.
func withStandby(primaryErr, standbyErr error) findings {
	spread := []v1.SpreadEntry{{Provider: "main"}, {Provider: "spare", Standby: true}}
	return findings{
		entries: []manifest.Entry{{Pool: &v1.Pool{Spec: v1.PoolSpec{Spread: spread}}}},
		existing: inventory.Listing{Backends: []inventory.Backend{
			{Backend: statedir.Backend{Name: "main", Current: true}, Err: primaryErr},
			{Backend: statedir.Backend{Name: "spare", Current: true}, Err: standbyErr},
			{Backend: statedir.Backend{Name: "other", Current: true}},
		}},
	}
}

func TestCheckListing_LetsARunStartWithOneProviderOfItsPool(t *testing.T) {
	t.Parallel()
	refusal := retry.Final(errors.New("401"))
	for name, row := range map[string]struct {
		primary, standby error
		hasFleet         bool
		starts, retries  bool
	}{
		"a dead standby":                {standby: errOutage, starts: true},
		"a standby that refuses":        {standby: refusal, starts: true},
		"a dead primary":                {primary: errOutage, starts: true},
		"a database and a dead standby": {standby: errOutage, hasFleet: true, starts: true},
		"a database and a dead primary": {primary: errOutage, hasFleet: true, retries: true},
		"one may return":                {primary: refusal, standby: errOutage, retries: true},
		"both refuse":                   {primary: refusal, standby: refusal},
	} {
		found := withStandby(row.primary, row.standby)
		found.hasFleet = row.hasFleet
		err := found.checkListing(true)
		require.Equal(t, row.starts, err == nil, name)
		require.Equal(t, row.retries, retry.MayPass(err), name)
	}
}

func TestReleaseProviders_NeedsAListingWithoutAnotherFleetsInstances(t *testing.T) {
	t.Parallel()
	occupied := withStandby(nil, nil).existing
	occupied.Resources = []inventory.Resource{{Provider: registry.Entry{Name: "spare"}}}
	for name, row := range map[string]struct {
		listing             inventory.Listing
		wasUsed, isReleased bool
	}{
		"still dead":      {listing: withStandby(nil, errOutage).existing},
		"empty":           {listing: withStandby(nil, nil).existing, isReleased: true},
		"of another copy": {listing: occupied},
		"of a killed run": {listing: occupied, wasUsed: true, isReleased: true},
	} {
		f := newFleet(statedir.At(t.TempDir()), foldertest.LocalOnly(), io.Discard)
		f.owner = ownedByRuns
		f.found = withStandby(nil, errOutage)
		require.NoError(t, f.recordOwner())
		require.False(t, f.isWithheld("main"))
		if row.wasUsed {
			require.NoError(t, f.state.ProviderFlags().Clear("spare", supervision.Unused))
			require.NoError(t, f.recordOwner(), "the next run")
		}
		f.releaseProviders(row.listing)
		require.Equal(t, row.isReleased, !f.isWithheld("spare"), name)

		require.NoError(t, f.takeOverFromRuns())
		require.False(t, f.isWithheld("spare"), name)
	}
}

func TestCheckProviderNames_FailsOnlyIfANewFleetHasNoneOfThem(t *testing.T) {
	t.Parallel()
	found := withStandby(nil, nil)
	backends := []statedir.Backend{{Name: "renamed", Current: true}, {Name: "spare", Current: true}}
	require.NoError(t, found.checkProviderNames(backends, "providers.yaml"), "the standby exists")

	backends[1].Current = false
	err := found.checkProviderNames(backends, "providers.yaml")
	require.ErrorContains(t, err, `provider "main" is not in providers.yaml`)

	found.hasFleet = true
	require.NoError(t, found.checkProviderNames(backends, "providers.yaml"), "the database may have other Pools")
	require.NoError(t, findings{}.checkProviderNames(backends, "providers.yaml"))
}
