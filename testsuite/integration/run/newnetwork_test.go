//go:build tools

package run

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/base/timing"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/slowcloud"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const (
	homeAddress   = "192.0.2.7"
	officeAddress = "192.0.2.8"
	cloudAddress  = "127.127.0.1" // of the cloud's API and the health target
	guestRange    = "127.128.0.0/9"
	guestPort     = 3128
)

// This is a laptop that joins another network during a crawl. Its open connections fall silent, including that to the
// cloud's API, and the cloud's firewall drops its new ones until the worker has updated it.
func TestNewNetwork_CostsNoPageAndNoVM(t *testing.T) {
	t.Parallel()
	for _, providerType := range slowcloud.Types() {
		t.Run(providerType, func(t *testing.T) {
			t.Parallel()
			if inOwnNetwork(t) {
				crawlThroughAMove(t, providerType)
			}
		})
	}
}

func crawlThroughAMove(t *testing.T, providerType string) {
	joinNetwork(t, homeAddress)
	cloud := slowcloud.Start(t, providerType, slowcloud.Profile{HTTP2At: cloudAddress})
	enforceFirewall(t, cloud)
	f := newFolderOnSlowCloud(t, providerType, cloud)
	crawls := []*crawl{prepareCrawl(f, "scrapy", intercepted, pages), prepareCrawl(f, "scrapy", tunnelled, pages)}
	const replicas = 2
	fleettest.Eventually(t, func() bool {
		return !slices.ContainsFunc(cloud.Boots(), func(b slowcloud.Boot) bool { return time.Now().Before(b.Listening) })
	})
	for _, c := range crawls {
		require.NoError(t, c.run.stdin.Close())
	}
	for _, c := range crawls {
		c.run.WaitUntil(func() bool { return len(c.arrivals()) >= 5 })
	}

	f.CLI("check", "run") // leaves an open connection to the API
	require.Empty(t, cloud.Admitting(netip.MustParseAddr(officeAddress), guestPort))
	joinNetwork(t, officeAddress)
	changeNetwork(t, "ip address delete "+homeAddress+"/32 dev lo")
	movedAt := time.Now()
	for _, c := range crawls {
		require.Less(t, len(c.arrivals()), pages, "%s has finished before the move", c.name)
	}

	fleettest.Eventually(t, func() bool {
		return len(cloud.Admitting(netip.MustParseAddr(officeAddress), guestPort)) == replicas
	})
	t.Logf("the firewall admitted the new address after %s", time.Since(movedAt).Round(time.Second))
	for _, c := range crawls {
		c.run.WaitUntil(func() bool { return len(c.arrivals()) >= pages })
	}
	for _, c := range crawls {
		c.awaitEnd()
		t.Logf("%s: the site got no request for %s", c.name, longestGap(c.arrivals()).Round(time.Second))
		bodies := pageBody.FindAllString(c.run.Log.String(), -1)
		slices.Sort(bodies)
		assert.Len(t, slices.Compact(bodies), pages, "%s has lost pages", c.name)
		assert.LessOrEqual(t, largestBurst(c.arrivals()), allowedBurst, "%s has exceeded the site's rate", c.name)
	}
	require.Len(t, cloud.Boots(), replicas, "a VM was replaced")
	require.Zero(t, cloud.VMs())
}

func newFolderOnSlowCloud(t *testing.T, providerType string, cloud *slowcloud.Cloud) *folder {
	t.Helper()
	target := slowcloud.ServeHTTP2(t, cloudAddress, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, netip.MustParseAddrPort(r.RemoteAddr).Addr())
	}))
	f := newFolder(t)
	roots := f.Write("site-root.pem", string(testsite.CA(t).PEM))
	f.Setenv("SSL_CERT_FILE", roots)
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", roots)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true) // the sites are on loopback
	f.Run("egressfleet", "init", "--provider", providerType, "--agent", "ShopBot",
		"--health-target", target.Listener.Addr().String())
	placeholder, settings := cloud.Settings()
	f.Edit("providers.yaml", placeholder, settings)
	copyClients(f)
	return f
}

// joinNetwork makes address the source of new connections to the cloud and its VMs.
func joinNetwork(t *testing.T, address string) {
	t.Helper()
	changeNetwork(t, "ip address add "+address+"/32 dev lo")
	for _, remote := range []string{cloudAddress, guestRange} {
		changeNetwork(t, "ip route replace local "+remote+" dev lo table local src "+address)
	}
}

// enforceFirewall drops the packets to a VM's proxy that the cloud's rules do not admit.
func enforceFirewall(t *testing.T, cloud *slowcloud.Cloud) {
	t.Helper()
	changeNetwork(t, "nft add table cloud")
	changeNetwork(t, "nft add set cloud admitted { type ipv4_addr . ipv4_addr ; }")
	changeNetwork(t, "nft add chain cloud firewall { type filter hook input priority 0 ; }")
	changeNetwork(t, fmt.Sprintf("nft add rule cloud firewall ip daddr %s tcp dport %d %s",
		guestRange, guestPort, "ct original ip saddr . ip daddr != @admitted drop"))
	// A guest serves only clients on loopback.
	changeNetwork(t, "nft add chain cloud guests { type nat hook postrouting priority 100 ; }")
	changeNetwork(t, "nft add rule cloud guests ip daddr "+guestRange+" snat to 127.0.0.1")

	var applied string
	follow := func() {
		commands := []string{"flush set cloud admitted"}
		for _, source := range []string{homeAddress, officeAddress} {
			for _, vm := range cloud.Admitting(netip.MustParseAddr(source), guestPort) {
				commands = append(commands, fmt.Sprintf("add element cloud admitted { %s . %s }", source, vm))
			}
		}
		script := strings.Join(commands, "; ")
		if script == applied {
			return
		}
		applied = script
		out, err := exec.CommandContext(context.WithoutCancel(t.Context()), "nft", script).CombinedOutput()
		assert.NoError(t, err, "%s", out)
	}
	var following sync.WaitGroup
	following.Go(func() { timing.Every(t.Context(), time.Second, follow) })
	t.Cleanup(following.Wait)
}
