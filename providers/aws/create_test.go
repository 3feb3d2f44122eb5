package aws_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/aws"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
)

const noCapacity = "InsufficientInstanceCapacity"

func (f *fixture) failZones(region, code string, zones ...string) {
	for _, zone := range zones {
		f.cloud.SetZoneError(region+zone, code)
	}
}

// firstZone returns the zone that req tries first. It is the same in every account.
func firstZone(t *testing.T, req providers.CreateRequest, changes ...func(*aws.Config)) string {
	f := newFixture(t, changes...)
	f.create(req)
	return f.only().Zone
}

func TestCreate_LaunchesWithTheSettings(t *testing.T) {
	t.Parallel()
	f := newFixture(t, func(c *aws.Config) {
		c.Spot, c.DiskSizeGb, c.Labels = true, 20, map[string]string{"team": "a", "site": "b"}
		c.Subnets = map[string][]string{region: {ec2fake.Subnet(region + "b")}}
	})
	req := newRequest()
	req.Labels = map[string]string{"team": "c", "aws:reserved": "x", "long": strings.Repeat("x", 257)}
	found, err := f.settle(f.create(req))
	require.NoError(t, err)
	require.Equal(t, "127.51.100.1", found.IP, "the subnet assigns no public address by default")
	i := f.only()
	for key, want := range map[string]string{
		"InstanceType": "t3.micro", "MetadataOptions.HttpTokens": "required",
		"NetworkInterface.1.SubnetId":         ec2fake.Subnet(region + "b"),
		"BlockDeviceMapping.1.Ebs.VolumeSize": "20", "BlockDeviceMapping.1.Ebs.VolumeType": "gp3",
		"InstanceMarketOptions.MarketType": "spot", "InstanceMarketOptions.SpotOptions.SpotInstanceType": "one-time",
	} {
		assert.Equal(t, want, i.Request.Get(key), key)
	}
	require.Subset(t, i.Tags, map[string]string{"team": "c", "site": "b", "Name": req.Name})
	require.Len(t, f.cloud.Tagged(providers.MarkUID, req.UID), 2, "the instance and its volume")
}

func TestCreate_DropsLabelsBeyondTheTagLimit(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	req.Labels = map[string]string{}
	for n := range 64 {
		req.Labels[fmt.Sprint("label", n)] = "x"
	}
	f.create(req)
	require.Len(t, f.only().Tags, 50)
	require.Equal(t, req.UID, f.only().Tags[providers.MarkUID])
}

func TestCreate_UsesTheOwnersNewestImageForTheArchitecture(t *testing.T) {
	t.Parallel()
	for machineType, architecture := range map[string]string{"t2.micro": "amd64", "t4g.nano": "arm64"} {
		f, req := newFixture(t), newRequest()
		req.Placement.MachineType = machineType
		f.create(req)
		require.Equal(t, "ubuntu/images/hvm-ssd-gp3/ubuntu-noble-24.04-"+architecture+"-server-20260102", f.only().ImageName)

		byID := newFixture(t)
		req.Placement.Image = f.only().Request.Get("ImageId")
		byID.create(req)
		require.Equal(t, f.only().ImageName, byID.only().ImageName)
	}
}

func TestCreate_SharesLookups(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	var creates sync.WaitGroup
	for range 8 {
		creates.Go(func() {
			_, err := f.Create(t.Context(), newRequest())
			assert.NoError(t, err)
		})
	}
	creates.Wait()
	require.Subset(t, f.cloud.Calls(), map[string]int{"DescribeImages": 1, "DescribeSubnets": 1})
}

func TestCreate_ForgetsARejectedImage(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	restore := f.intercept(calls("RunInstances"), respond(400, "InvalidAMIID.Unavailable", "deregistered"))
	_, err := f.Create(t.Context(), newRequest())
	require.ErrorIs(t, err, providers.ErrPermanent)
	restore()
	f.cloud.PublishImage()
	f.create(newRequest())
	require.Contains(t, f.only().ImageName, "20260103")
}

func TestCreate_RejectsImpossiblePlacement(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for want, placement := range map[string]providers.Placement{
		`region: "eu-west-1" is outside the provider's regions`: {Region: otherRegion},
		`zone: "eu-west-1a" is outside`:                         {Zone: otherRegion + "a"},
		`is not in the region "eu-west-1"`:                      {Region: otherRegion, Zone: region + "a"},
		`zone: "us-east-1f" has no subnet`:                      {Zone: region + "f"},
		`do not exist: [z9.huge]`:                               {MachineType: "z9.huge"},
		`"self/none-*" matches no available x86_64 image`:       {Image: "self/none-*"},
		`image: "ubuntu/images/*" is not an image`:              {Image: "ubuntu/images/*"},
		`InvalidAMIID.NotFound`:                                 {Image: "ami-12345678"},
	} {
		req := newRequest()
		req.Placement = placement
		_, err := f.Create(t.Context(), req)
		require.ErrorIs(t, err, providers.ErrPermanent)
		require.ErrorContains(t, err, want)
	}
	require.Empty(t, f.cloud.Resources())
}

func TestCreate_TriesTheNextZone(t *testing.T) {
	t.Parallel()
	for _, code := range []string{noCapacity, "Unsupported", "InsufficientFreeAddressesInSubnet"} {
		f, req := newFixture(t), newRequest()
		first := firstZone(t, req)
		f.cloud.SetZoneError(first, code)
		f.create(req)
		require.NotEqual(t, first, f.only().Zone, code)

		req = newRequest()
		req.Placement.Zone = first
		_, err := f.Create(t.Context(), req)
		require.ErrorContains(t, err, code, "a requested zone is the only one")
	}
}

func TestCreate_ReportsCapacityUnlessNoZoneHasTheType(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	for _, full := range []string{"a", "b", "c"} {
		f.failZones(region, "Unsupported", "a", "b", "c")
		_, err := f.Create(t.Context(), req)
		require.ErrorIs(t, err, providers.ErrPermanent)
		f.failZones(region, noCapacity, full)
		_, err = f.Create(t.Context(), req)
		require.ErrorIs(t, err, providers.ErrQuotaExceeded)
		require.Zero(t, providers.RetryAfter(err))
	}
}

func TestCreate_TriesTheNextRegionAndFindsTheInstanceThere(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t, twoRegions), newRequest()
	first := strings.TrimRight(firstZone(t, req, twoRegions), "abc")
	f.failZones(first, "VcpuLimitExceeded", "a", "b", "c")
	id := f.create(req)
	require.NotContains(t, id, first)
	f.failZones(first, "", "a", "b", "c")
	require.Equal(t, id, f.create(req))
	require.Len(t, f.cloud.Instances(), 1)
}

func TestCreate_NeedsOnlyItsFirstRegion(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t, twoRegions), newRequest()
	first := strings.TrimRight(firstZone(t, req, twoRegions), "abc")
	restore := f.intercept(inRegion(first), disconnect)
	_, err := f.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	require.Empty(t, f.cloud.Resources())
	restore()
	f.intercept(func(r *http.Request) bool { return !inRegion(first)(r) }, disconnect)
	require.Contains(t, f.create(req), first)
}

// launchUnseen leaves an instance that the next lookups miss, as after a worker's crash.
func (f *fixture) launchUnseen(req providers.CreateRequest) {
	f.t.Helper()
	f.cloud.SetLag(3)
	defer f.loseLaunchResponses()()
	_, err := f.Create(f.t.Context(), req)
	require.ErrorIs(f.t, err, providers.ErrTransient)
}

func TestCreate_RetryThatSeesNothingYetLaunchesNothing(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]func(*ec2fake.Server){
		"same request": func(*ec2fake.Server) {},
		"newer image":  (*ec2fake.Server).PublishImage,
	} {
		f, req := newFixture(t), newRequest()
		f.launchUnseen(req)
		first := f.only()
		meanwhile(f.cloud)
		require.Equal(t, first.ID, instanceID(f.reopen(installation).create(req)), name)
		require.Len(t, f.cloud.Instances(), 1, name)
	}
}

func TestCreate_TerminatesADuplicateInAnotherZone(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	zone := firstZone(t, req)
	f.cloud.SetZoneError(zone, noCapacity)
	f.launchUnseen(req)
	first := f.only()
	f.cloud.SetZoneError(zone, "")
	require.Equal(t, first.ID, instanceID(f.reopen(installation).create(req)))
	require.Equal(t, first.ID, f.only().ID)
	require.Equal(t, 1, f.cloud.Calls()["TerminateInstances"])
}

func TestCreate_TwoWorkersInTwoZonesAgreeOnOneInstance(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	f.create(newRequest()) // makes the security group
	// Both workers reach RunInstances before either launches, and one finds its first zone full.
	var launches atomic.Int32
	var arrived, launched sync.WaitGroup
	arrived.Add(2)
	launched.Add(2)
	f.intercept(calls("RunInstances"), func(w http.ResponseWriter, r *http.Request) {
		if launches.Add(1) == 1 {
			respond(500, noCapacity, "full")(w, r)
			return
		}
		arrived.Done()
		arrived.Wait()
		f.cloud.Faults.Next.ServeHTTP(w, r)
		launched.Done()
		launched.Wait()
	})
	var ids [2]string
	var workers sync.WaitGroup
	for n, worker := range []*fixture{f, f.reopen(installation)} {
		workers.Go(func() {
			var err error
			ids[n], err = worker.Create(t.Context(), req)
			assert.NoError(t, err)
		})
	}
	workers.Wait()
	require.Equal(t, ids[0], ids[1])
	f.list()
	require.Len(t, f.list(), 2)
}

func TestCreate_SameAttemptAfterTerminationLaunchesAgain(t *testing.T) {
	t.Parallel()
	for _, newerImage := range []bool{false, true} {
		f, req := newFixture(t), newRequest()
		old := f.create(req)
		f.remove(old)
		f.cloud.DropTags(instanceID(old))
		if newerImage {
			f.cloud.PublishImage()
		}
		id := f.reopen(installation).create(req)
		require.NotEqual(t, old, id)
		require.Equal(t, instanceID(id), f.only().ID)
	}
}

func TestCreate_IsTransientWhileTheInstanceIsInvisible(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	f.create(newRequest()) // makes the security group
	f.cloud.SetLag(15)
	_, err := f.Create(t.Context(), req)
	require.ErrorIs(t, err, providers.ErrTransient)
	f.create(req)
	require.Len(t, f.cloud.Instances(), 2)
}

func TestCreate_ReturnsAFailedLaunchThatHasNoTags(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.cloud.SetLag(0)
	f.cloud.FailNextLaunch("Client.VolumeLimitExceeded")
	f.intercept(calls("RunInstances"), func(w http.ResponseWriter, r *http.Request) {
		f.cloud.Faults.Next.ServeHTTP(w, r)
		id := f.cloud.Instances()[0].ID
		_, _ = f.Get(t.Context(), region+"/x."+id) // ends the boot
		f.cloud.DropTags(id)
	})
	_, err := f.Get(t.Context(), f.create(newRequest()))
	require.True(t, providers.IsCreateFailed(err))
	require.ErrorContains(t, err, "Client.VolumeLimitExceeded")
}

func TestCreate_NextAttemptStartsInAnotherZone(t *testing.T) {
	t.Parallel()
	req := newRequest()
	first := firstZone(t, req)
	req.Attempt++
	require.NotEqual(t, first, firstZone(t, req))
}

func TestCreate_WithholdsMessagesThatQuoteUserData(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t), newRequest()
	req.CloudInit = []byte("password: hunter2hunter2\n")
	for _, echo := range []string{string(req.CloudInit), base64.StdEncoding.EncodeToString(req.CloudInit)} {
		f.intercept(calls("RunInstances"), respond(400, "InvalidParameterValue", "Invalid value "+echo))
		_, err := f.Create(t.Context(), req)
		require.ErrorIs(t, err, providers.ErrPermanent)
		require.ErrorContains(t, err, "InvalidParameterValue")
		require.NotContains(t, err.Error(), echo)
	}
}

func TestCreate_ThrottlingStaysInTheZone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, twoRegions)
	var launches atomic.Int32
	f.intercept(calls("RunInstances"), func(w http.ResponseWriter, r *http.Request) {
		launches.Add(1)
		ec2fake.Throttled().ServeHTTP(w, r)
	})
	_, err := f.Create(t.Context(), newRequest())
	require.Positive(t, providers.RetryAfter(err))
	require.EqualValues(t, 1, launches.Load(), "neither the provider nor the SDK may retry")
}
