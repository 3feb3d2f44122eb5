package aws_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
)

func TestGet_InterruptedSpotInstanceIsGone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *aws.Config) { c.Spot = true })
	id := f.create(newRequest())
	f.cloud.Interrupt(instanceID(id))
	found, err := f.Get(t.Context(), id)
	require.NoError(t, err)
	require.Equal(t, providers.StateTerminated, found.State)
	require.Contains(t, found.Reason, "Server.SpotInstanceTermination")
	_, err = f.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
	require.ErrorContains(t, err, "Server.SpotInstanceTermination")

	f.cloud.Purge(instanceID(id))
	_, err = f.Get(t.Context(), id)
	require.ErrorIs(t, err, providers.ErrNotFound)
	require.NoError(t, f.Delete(t.Context(), id))
}

func TestGet_ReportsAFailedLaunchUntilDelete(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cloud.FailNextLaunch("Client.InvalidKMSKey.InvalidState")
	id := f.create(newRequest())
	f.cloud.DropTags(instanceID(id))
	_, err := f.settle(id)
	require.True(t, providers.IsCreateFailed(err))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, "Client.InvalidKMSKey.InvalidState")
	f.remove(id)
}

func TestGet_ResponseOfAnotherServerIsNotAbsence(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(newRequest())
	for _, status := range []int{http.StatusOK, http.StatusFound, http.StatusNotFound} {
		for _, body := range []string{"", "<html><body>Sign in</body></html>"} {
			f.cloud.Faults.Intercept(answer(status, body))
			_, err := f.Get(t.Context(), id)
			require.ErrorIs(t, err, providers.ErrTransient, "%d %q", status, body)
			_, err = f.ListByTag(t.Context())
			require.ErrorIs(t, err, providers.ErrTransient, "%d %q", status, body)
		}
	}
}

func TestGet_ClassifiesErrorCodes(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for class, codes := range map[providers.Class][]string{
		providers.ErrNotFound: {"InvalidInstanceID.NotFound"},
		providers.ErrPermanent: {
			"AuthFailure", "UnauthorizedOperation", "OptInRequired", "InvalidSubnetID.NotFound", "UnsupportedOperation",
			"OperationNotPermitted", "RulesPerSecurityGroupLimitExceeded",
		},
		providers.ErrQuotaExceeded: {
			"RequestLimitExceeded", "VcpuLimitExceeded", "InstanceLimitExceeded", "MaxSpotInstanceCountExceeded", noCapacity,
		},
		providers.ErrTransient: {"InternalError", "Unavailable", "RequestExpired", "IncorrectInstanceState", "SomethingNew"},
	} {
		for _, code := range codes {
			f.cloud.Faults.Intercept(respond(400, code, "Refused. Encoded authorization failure message: blob"))
			_, err := f.Get(t.Context(), region+"/a.i-12345678")
			require.Equal(t, class, providers.ClassOf(err), code)
			require.Equal(t, code == "RequestLimitExceeded", providers.RetryAfter(err) > 0, code)
			require.NotContains(t, err.Error(), "blob")
		}
	}
}

func TestDelete_ReachesARegionThatIsNoLongerConfigured(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	id := f.create(newRequest())
	f.reopen(installation, func(c *aws.Config) { c.Regions = []string{otherRegion} }).remove(id)
	require.Empty(t, f.cloud.Instances())
}

func TestDelete_RefusesAnUnmanagedInstance(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	err := f.Delete(t.Context(), region+"/a."+f.cloud.AddInstance(nil))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.Equal(t, "running", f.only().State)
}

func TestDelete_KeepsYoungVolumesAndThoseOfOthers(t *testing.T) {
	t.Parallel()
	f, req, other := newFixture(t), newRequest(), newRequest()
	f.cloud.AddVolume(tagsOf(req), time.Minute)
	f.cloud.AddVolume(tagsOf(other), time.Hour)
	f.remove(f.create(req))
	require.Len(t, f.cloud.Tagged(providers.MarkUID, req.UID), 1)
	inventory, err := f.Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, inventory.Leftovers, 1)
	require.Equal(t, other.UID, inventory.Leftovers[0].UID)
}

func TestMachineType_OutlastsAChangeOfTheDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	named := newRequest()
	named.Placement.MachineType = "t3.small"
	want := map[string]string{f.create(newRequest()): "t3.micro", f.create(named): "t3.small"}
	f = f.reopen(installation, func(c *aws.Config) { c.MachineType = "t4g.micro" })
	want[f.create(newRequest())] = "t4g.micro"

	listed := f.list()
	require.Len(t, listed, len(want))
	for _, i := range listed {
		require.Equal(t, want[i.ID], i.MachineType, "listed")
		found, err := f.Get(t.Context(), i.ID)
		require.NoError(t, err)
		require.Equal(t, want[i.ID], found.MachineType)
	}
}
