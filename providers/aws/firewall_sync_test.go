package aws_test

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/twocopies"
)

const oldAddress, newAddress = "192.0.2.1", "192.0.2.2"

func newAutoFixture(t *testing.T, changes ...func(*aws.Config)) *fixture {
	t.Helper()
	f := newFixture(t, append(changes, sourceRanges("auto", sourceRange))...)
	f.learn(oldAddress)
	return f
}

func (f *fixture) learn(address string) { f.SourceRanges().Learn(netip.MustParseAddr(address)) }

func (f *fixture) createIn(region string) string {
	f.t.Helper()
	req := newRequest()
	req.Placement.Region = region
	return f.create(req)
}

// requireAdmitted checks the rules of each instance, oldest first.
func (f *fixture) requireAdmitted(addresses ...string) {
	f.t.Helper()
	instances := f.cloud.Instances()
	require.Len(f.t, instances, len(addresses))
	for n, i := range instances {
		require.ElementsMatch(f.t, allow("3128", sourceRange, addresses[n]+"/32"), i.Ingress, i.Zone)
	}
}

func TestAuto_ChangesNoRuleWhileTheAddressIsUnknown(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t)
	id := f.createIn(region)
	restarted, calls := f.reopen(installation), f.cloud.Calls()
	_, err := restarted.Create(t.Context(), newRequest())
	require.ErrorIs(t, err, providers.ErrTransient)
	require.ErrorIs(t, err, providers.ErrSourceRangesUnknown)
	require.ErrorIs(t, restarted.SyncFirewall(t.Context()), providers.ErrSourceRangesUnknown)
	require.Equal(t, calls, f.cloud.Calls())

	var log bytes.Buffer
	_, err = restarted.ListByTag(providers.WithLogger(t.Context(), slog.New(slog.NewTextHandler(&log, nil))))
	require.NoError(t, err)
	require.NotContains(t, log.String(), "WARN")
	require.True(t, restarted.Check(t.Context())[0].Ready)
	f.requireAdmitted(oldAddress)

	restarted.remove(id)
	restarted.list()
	require.Empty(t, f.cloud.Resources(), "down must be able to delete the group")
}

func TestSyncFirewall_UpdatesEveryRegionThatWorks(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t, twoRegions)
	f.createIn(region)
	f.createIn(otherRegion)
	f.learn(newAddress)
	restore := f.intercept(inRegion(region), disconnect)
	require.ErrorContains(t, f.SyncFirewall(t.Context()), "in "+region)
	f.requireAdmitted(oldAddress, newAddress)
	restore()
	require.NoError(t, f.SyncFirewall(t.Context()))
	f.requireAdmitted(newAddress, newAddress)
}

func TestSyncFirewall_ReportsEachFailedStepAndRecovers(t *testing.T) {
	t.Parallel()
	for action, left := range map[string][]string{
		"AuthorizeSecurityGroupIngress": {sourceRange},
		"RevokeSecurityGroupIngress":    {sourceRange, oldAddress + "/32", newAddress + "/32"},
	} {
		f := newAutoFixture(t)
		f.createIn(region)
		f.learn(newAddress)
		restore := f.intercept(calls(action), ec2fake.Throttled().ServeHTTP)
		require.ErrorContains(t, f.SyncFirewall(t.Context()), action)
		require.ElementsMatch(t, allow("3128", left...), f.only().Ingress)
		restore()
		f.list()
		f.requireAdmitted(newAddress)
	}
}

func TestSyncFirewall_WaitsForAWriterOfTheOldAddress(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*fixture){
		"create":  func(f *fixture) { f.createIn(region) },
		"listing": func(f *fixture) { f.list() },
	} {
		f := newAutoFixture(t)
		f.cloud.SetLag(0)
		if name == "listing" {
			f.reopen(installation, sourceRanges(sourceRange)).createIn(region)
		}
		var syncs sync.WaitGroup
		f.intercept(func(r *http.Request) bool {
			return calls("AuthorizeSecurityGroupIngress")(r) && strings.Contains(r.PostForm.Encode(), oldAddress)
		}, func(w http.ResponseWriter, r *http.Request) {
			f.learn(newAddress)
			done := make(chan struct{})
			syncs.Go(func() {
				defer close(done)
				assert.NoError(t, f.SyncFirewall(t.Context()), name)
			})
			f.AwaitBlockedSync(region, done)
			f.cloud.Faults.Next.ServeHTTP(w, r)
		})
		write(f)
		syncs.Wait()
		f.requireAdmitted(newAddress)
	}
}

func TestSyncFirewall_WaitsForANewGroupToBeListed(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t)
	id := f.createIn(region)
	f.learn(newAddress)
	restore := f.intercept(calls("DescribeSecurityGroups"),
		answer(http.StatusOK, "<DescribeSecurityGroupsResponse><securityGroupInfo/></DescribeSecurityGroupsResponse>"))
	require.ErrorContains(t, f.SyncFirewall(t.Context()), "does not list a new security group")
	restore()
	require.NoError(t, f.SyncFirewall(t.Context()))
	f.requireAdmitted(newAddress)

	f.remove(id)
	f.list()
	require.NoError(t, f.SyncFirewall(t.Context()), "the group was deleted")
	require.Empty(t, f.cloud.Resources())
}

func TestSyncFirewall_EndsWithItsContext(t *testing.T) {
	t.Parallel()
	f := newAutoFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	f.intercept(calls("DescribeSecurityGroups"), func(_ http.ResponseWriter, r *http.Request) {
		cancel()
		<-r.Context().Done()
	})
	require.ErrorIs(t, f.SyncFirewall(ctx), context.Canceled)
}

func TestSyncFirewall_LeavesAManualFirewallAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, sourceRanges(), func(c *aws.Config) {
		c.Firewall, c.SecurityGroups = "manual", map[string][]string{region: {ec2fake.DefaultGroup(region)}}
	})
	require.Nil(t, f.SourceRanges())
	require.NoError(t, f.SyncFirewall(t.Context()))
	require.Empty(t, f.cloud.Calls())
}

func TestAuto_SettlesWithAnotherCopy(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: simulates a long time")
	}
	t.Parallel()
	f := newAutoFixture(t)
	f.createIn(region)
	twocopies.Settle(t, f.reopen(installation), f.reopen(installation), nil)
	require.ElementsMatch(t, allow("3128", sourceRange, twocopies.First+"/32", twocopies.Second+"/32"),
		f.cloud.Instances()[0].Ingress)
}
