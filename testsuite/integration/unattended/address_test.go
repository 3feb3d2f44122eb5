//go:build tools

package unattended

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestUp_FirewallFollowsThisMachinesAddress(t *testing.T) {
	t.Parallel()
	var answer atomic.Pointer[string]
	answer.Store(new("0.0.0.0/0"))
	target := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, *answer.Load())
	}))
	t.Cleanup(target.Close)
	f := fleettest.NewFolder(t, "--provider", "gcp", "--health-target", target.Listener.Addr().String())
	f.Trust(target)
	cloud := fmt.Sprintf("127.0.0.1:%d", fleettest.Port(t))
	fleettest.Start(t, f.Command("gcefaked", "-guests", "-listen", cloud, "-task", "200ms")).
		WaitUntil(func() bool { return fleettest.Listening(cloud) })
	f.Edit("egressfleet.yaml", "gateway:", "check:\n  interval: 2s\ngateway:")
	f.Edit("providers.yaml", "[auto]", "[auto, 127.0.0.0/8]") // the fake's guests see loopback
	f.Edit("providers.yaml", "project: CHANGE-ME",
		"endpoint: http://"+cloud+"\n      insecureNoAuthentication: true\n      project: example-proj")
	project := fleettest.NewAPI(t, "http://"+cloud+"/compute/v1/projects/example-proj")
	admitted := func() (ranges []string) {
		var list struct {
			Items []struct {
				SourceRanges []string
				Allowed      []any
			}
		}
		project.GetJSON("/global/firewalls", &list)
		for _, rule := range list.Items {
			if len(rule.Allowed) > 0 {
				ranges = append(ranges, rule.SourceRanges...)
			}
		}
		return ranges
	}
	admits := func(address string) bool { return slices.Equal(admitted(), []string{"127.0.0.0/8", address + "/32"}) }
	members := func() []string { // their names and instances
		return regexp.MustCompile(`default-\w+|zones/\S+`).FindAllString(f.CLI("get", "-o", "json"), -1)
	}

	// Without an address nothing is created, and each place says why.
	const unknown = "public address is unknown"
	up := fleettest.Start(t, f.Command("egressfleet", "up"))
	t.Cleanup(func() { _ = up.Stop(os.Interrupt) }) // lets it stop its children
	printed := func(text string) { up.WaitUntil(func() bool { return strings.Contains(up.Log.String(), text) }) }
	explains := func(text string, args ...string) bool {
		return strings.Contains(strings.Join(strings.Fields(f.CLI(append([]string{"explain"}, args...)...)), " "), text)
	}
	printed("ago, this machine's " + unknown)
	up.WaitUntil(func() bool { return explains(unknown, "pool", "default") && len(members()) > 0 })
	member := members()[0]
	require.True(t, explains(unknown, member))
	for _, path := range []string{"/", "/proxies/default/" + member} {
		up.WaitUntil(func() bool { return strings.Contains(adminPage(f, path), unknown) })
	}
	require.Empty(t, admitted())

	answer.Store(new("203.0.113.7\n"))
	printed("egressfleet is ready")
	printed("resolved: The firewall of provider gcp")
	require.True(t, admits("203.0.113.7"), admitted())
	before := members()

	answer.Store(new(`{"ip": "198.51.100.9"}`))
	up.WaitUntil(func() bool { return admits("198.51.100.9") })

	answer.Store(new("10.0.0.1"))
	printed("still admits 198.51.100.9")
	require.True(t, admits("198.51.100.9"), admitted())
	require.ElementsMatch(t, before, members())
	up.Interrupt()

	// A worker without Temporal starts while the target fails, and follows once it answers.
	answer.Store(new(""))
	worker := fleettest.Start(t,
		f.Command("egressfleet-worker", "--config", "egressfleet.yaml", "--role", "worker,gateway",
			"--temporal-port", fmt.Sprint(fleettest.Port(t))))
	worker.WaitUntil(func() bool { return strings.Contains(worker.Log.String(), "leaving the firewalls as they are") })
	require.True(t, admits("198.51.100.9"), admitted())
	answer.Store(new("192.0.2.33"))
	worker.WaitUntil(func() bool { return admits("192.0.2.33") })
	worker.Interrupt()

	require.Contains(t, f.CLI("down"), "deleted 2 instances")
	require.Empty(t, admitted())
}

// adminPage returns a page as the folder's admin token sees it.
func adminPage(f fleettest.Folder, path string) string {
	f.T.Helper()
	return f.GetAsAdmin(f.URL + path)
}
