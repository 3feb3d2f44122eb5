package activities_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

func TestGetInstance_DoesNotListALargeFleetForEveryNotFound(t *testing.T) {
	t.Parallel()
	for instances, listings := range map[int]int{100: 3, 101: 1} {
		fx := newFixture(t)
		for i := range instances {
			uid := strconv.Itoa(i)
			fx.backend.Plant(providers.Instance{ID: fake.ID(uid), UID: uid, Installation: fake.DefaultInstallation})
		}
		gone := activities.InstanceRef{Provider: "fake", ID: fake.ID("gone"), UID: "gone"}
		for i := range 3 {
			got, err := run[activities.Answer](fx, fx.act.GetInstance, gone)
			require.NoError(t, err)
			require.Equal(t, activities.Answer{Gone: true, Unlisted: i < listings}, got)
		}
		require.Equal(t, listings, fx.backend.Calls(providers.OpList))
	}
}
