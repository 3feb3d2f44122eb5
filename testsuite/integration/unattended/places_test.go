//go:build tools

package unattended

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/cloudfleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
)

// The tests of this file take VMs out of their provider's listing.

func TestUnattended_DownNamesAVMThatHasLostItsLabels(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, 8)
	f.Start()
	name := f.WaitOneSet(fleettest.Timeout)[0]
	vm := f.Primary.Instance(gcefake.Place{Project: "example-proj", Zone: "us-central1-a", Name: name})
	body, err := json.Marshal(map[string]string{"labelFingerprint": vm.Message().GetLabelFingerprint()})
	require.NoError(t, err)
	url := f.Primary.URL + "/compute/v1/projects/example-proj/zones/us-central1-a/instances/" + name + "/setLabels"
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, bytes.NewReader(body))
	require.NoError(t, err)
	response, err := http.DefaultClient.Do(request)
	require.NoError(t, err)
	require.NoError(t, response.Body.Close())
	require.Equal(t, http.StatusOK, response.StatusCode)

	fleettest.Eventually(t, func() bool {
		f.CLI("drift", "run")
		out, _ := f.Command("egressfleet", "status").CombinedOutput() // it fails if there is a problem
		return strings.Contains(string(out), "has lost the labels")
	})

	for range 2 {
		out, err := f.Command("egressfleet", "down").CombinedOutput()
		require.Error(t, err, "%s", out)
		require.Regexp(t, name+` \(.*\) exists, but has lost the labels`, string(out))
		require.Equal(t, []string{name}, f.VMs())
	}
	require.NoError(t, f.Up.Wait())
	require.Regexp(t, name+` \(.*\) exists, but has lost the labels`, f.Up.Log.String())

	vm.Vanish()
	require.Contains(t, f.CLI("down"), "no instance is left")
}

func TestUnattended_CeilingHoldsWhileAPoolMovesToAnotherRegion(t *testing.T) {
	t.Parallel()
	f := newSingleCloudFleet(t, cloudfleet.Replicas)
	cloud := guest.EC2(t, ec2fake.Options{})
	entry := strings.Replace(cloud.Provider("primary"), "type: aws", "type: aws\n    maxInstances: 3", 1)
	f.Write("providers.yaml", "providers:\n"+entry)
	f.Start()
	fleettest.Eventually(t, func() bool { return f.Pool(t).Status.ReadyReplicas == cloudfleet.Replicas })

	// Like a worker of a cluster, the next one has no record of the slots.
	f.Stop()
	f.Edit("providers.yaml", ec2fake.Region, "us-east-2")
	require.NoError(t, os.Remove(f.Path("state/gateway/ceiling-primary.json")))
	f.StartAgain()
	f.WaitProblem(v1.ProblemUnownedInstances,
		`^The providers file no longer covers 3 instances in use.*"egressfleet rotate default".*maxSurge: 0`)

	f.CLI("rotate", "default")
	f.WaitProblem(v1.ProblemPoolFailing, `maxInstances is 3, and the provider has 3.*maxSurge: 0`)
	require.Len(t, cloud.Instances(), cloudfleet.Replicas)

	f.Edit("pool.yaml", "{maxSurge: 1}", "{maxSurge: 0, maxUnavailable: 1}")
	f.CLI("apply", "-f", "pool.yaml")
	s, _ := f.WaitProblem(v1.ProblemPoolFailing, `still needs room`)
	member := regexp.MustCompile(`egressfleet delete (default-\w+)`).FindStringSubmatch(fmt.Sprint(s.Problems))
	require.NotNil(t, member)
	f.CLI("delete", member[1])
	most := 0
	require.Eventually(t, func() bool {
		vms := cloud.Instances()
		most = max(most, len(vms))
		isOld := func(vm ec2fake.Instance) bool { return strings.HasPrefix(vm.Zone, ec2fake.Region) }
		return len(vms) == cloudfleet.Replicas && !slices.ContainsFunc(vms, isOld)
	}, fleettest.StatusTimeout, 100*time.Millisecond)
	require.Equal(t, cloudfleet.Replicas, most)
	require.Contains(t, f.CLI("down"), "no instance is left")
	require.Empty(t, cloud.Instances())
}
