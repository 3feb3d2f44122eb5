//go:build tools

package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// limitAndPrice gives both providers a ceiling, and a price for each of two machine types.
func (f *cloudFleet) limitAndPrice(maxInstances int) {
	f.Write("providers.yaml", strings.NewReplacer(
		"  type: gcp\n", fmt.Sprintf("  type: gcp\n  maxInstances: %d\n", maxInstances),
		"instance: 26.765, address: 3.65} # 1.00 a day",
		"machineTypes: {e2-small: 9, e2-standard-4: 99}, address: 1, trafficPerTB: 100}",
		"project: example-proj,", "project: example-proj, machineType: e2-small,",
	).Replace(f.Read("providers.yaml")))
}

// peak returns the most VMs of the fleet that a cloud has had at any moment. The test VM of a doctor is not the
// fleet's.
func peak(cloud *gcefake.Server) (most int) {
	n := 0
	for _, h := range cloud.History() {
		switch {
		case strings.HasSuffix(h.Labels[providers.MarkInstallation], "-doctor"):
		case h.Came:
			n++
		default:
			n--
		}
		most = max(most, n)
	}
	return most
}

// requireCostOfVMs waits until "status" shows the cost of the VMs that the clouds have, at the prices of limitAndPrice.
func (f *cloudFleet) requireCostOfVMs() {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		vms := append(f.primary.Instances(), f.standby.Instances()...)
		cost := 0
		for _, vm := range vms {
			cost += map[string]int{"e2-small": 10, "e2-standard-4": 100}[path.Base(vm.GetMachineType())]
		}
		want := fmt.Sprintf("%d.00 USD a month for %d instances with their addresses", cost, len(vms))
		require.Equal(c, want, f.fleetStatus(c).MonthlyCost)
	}, statusTimeout, time.Second)
}

// inbox is a chat service.
type inbox struct {
	mu   sync.Mutex
	text string // of all messages
}

// notifyInbox makes the fleet send each problem that lasts ten seconds to a new inbox.
func (f *cloudFleet) notifyInbox() *inbox {
	in := new(inbox)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var message struct{ Text string }
		assert.NoError(f.T, json.NewDecoder(r.Body).Decode(&message))
		in.mu.Lock()
		defer in.mu.Unlock()
		in.text += message.Text + "\n"
	}))
	f.T.Cleanup(service.Close)
	f.Setenv("EGRESSFLEET_NOTIFY_URL", service.URL)
	f.Setenv("EGRESSFLEET_NOTIFY_AFTER", "10s")
	return in
}

// changingWords are those with a number, and the names of members.
var changingWords = regexp.MustCompile(`\S*\d\S* ?|\bdefault-\w+ ?`)

// requireAnnounced waits until each critical problem of "status" has either ended, or been printed and sent.
func (f *cloudFleet) requireAnnounced(in *inbox) {
	f.T.Helper()
	require.EventuallyWithT(f.T, func(c *assert.CollectT) {
		problems := f.fleetStatus(c).Problems
		in.mu.Lock()
		defer in.mu.Unlock()
		for _, p := range problems {
			if p.Severity == v1.SeverityCritical {
				headline := changingWords.ReplaceAllString("CRITICAL: "+p.Summary, "")
				require.Contains(c, changingWords.ReplaceAllString(f.up.Log.String(), ""), headline)
				require.Contains(c, changingWords.ReplaceAllString(in.text, ""), headline)
			}
		}
	}, statusTimeout, time.Second)
}

// newSingleCloudFleet returns a fleet whose Pool uses only the provider "primary", and adds one member at a time.
func newSingleCloudFleet(t *testing.T, maxInstances int) *cloudFleet {
	t.Helper()
	f := newCloudFleet(t)
	f.limitAndPrice(maxInstances)
	f.edit("egressfleet.yaml", "\napi:", "\ncheck: {interval: 10s}\ndrift: {interval: 5s}\napi:")
	f.edit("pool.yaml", ", {provider: standby, standby: true}", "")
	f.edit("pool.yaml", "maxSurge: 100%", "maxSurge: 1")
	f.edit("pool.yaml", "replaceAfter: 10s", "replaceAfter: 30m")
	return f
}

// requireEveryMemberServes sends requests until a site has seen the address of each ready member.
func (f *cloudFleet) requireEveryMemberServes() {
	f.T.Helper()
	var seen sync.Map
	site := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		address, _, _ := net.SplitHostPort(r.RemoteAddr)
		seen.Store(address, true)
	}))
	defer site.Close()
	fleettest.Eventually(f.T, func() bool {
		require.Equal(f.T, http.StatusOK, statusThrough(f.T, f.poolURL(f.Read("token")), site.URL))
		return !slices.ContainsFunc(f.members(), func(member v1.Proxy) bool {
			_, isReady := v1.EndpointOf(member)
			_, hasServed := seen.Load(member.Status.IP)
			return isReady && !hasServed
		})
	})
}
