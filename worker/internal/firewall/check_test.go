package firewall

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

// checkCase describes provider "a" after its worker has run for two rounds.
type checkCase struct {
	ranges       []string
	first, later []string // the target's answers; the default is home
	syncErr      error
	proxies      map[string]error // by IP, the result of a dial
	change       func(*v1.ProxyStatus)
	listErr      error
	hosts        []string

	reason, message string // no reason means no target
	ready           bool
}

func (c checkCase) run(t *testing.T) []providers.TargetStatus {
	t.Helper()
	f := newFixture(t, append(c.first, home)[0])
	f.add("a", c.ranges...).err = c.syncErr
	f.start()
	if c.later != nil {
		f.answer(c.later...)
	}
	advance(2 * round)
	return Check{
		Keeper: f.keeper, Providers: f,
		Proxies: func(context.Context, string) (all []*v1.Proxy, _ error) {
			for ip := range c.proxies {
				p := running(ip)
				if c.change != nil {
					c.change(&p.Status)
				}
				all = append(all, p)
			}
			return all, c.listErr
		},
		Connect:     func(_ context.Context, address string) error { return c.proxies[address[:len(address)-len(":3128")]] },
		WorkerHosts: func(context.Context) ([]string, error) { return c.hosts, nil },
	}.Targets(t.Context(), "a")
}

func running(ip string) *v1.Proxy {
	return &v1.Proxy{Spec: v1.ProxySpec{Port: 3128}, Status: v1.ProxyStatus{Phase: v1.PhaseRunning, IP: ip}}
}

func runCheckCases(t *testing.T, cases map[string]checkCase) {
	t.Helper()
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				targets := c.run(t)
				if c.reason == "" {
					require.Empty(t, targets)
					return
				}
				require.Len(t, targets, 1)
				require.Equal(t, c.reason, targets[0].Reason)
				require.Equal(t, c.ready, targets[0].Ready)
				require.Contains(t, targets[0].Message, c.message)
			})
		})
	}
}

func TestCheck_BlamesFixedRangesOnlyIfProxiesAreBlocked(t *testing.T) {
	old, dropped := []string{moved + "/32"}, os.ErrDeadlineExceeded
	blocked := map[string]error{"192.0.2.1": dropped, "192.0.2.2": dropped}
	unproven := func(proxies map[string]error, listErr error) checkCase {
		return checkCase{ranges: old, proxies: proxies, listErr: listErr, reason: "NotListed", ready: true, message: home}
	}
	runCheckCases(t, map[string]checkCase{
		"cut off":         {ranges: old, proxies: blocked, reason: "NotAdmitted", message: "add " + home + "/32"},
		"admitted":        {ranges: []string{"203.0.113.0/24"}, reason: "Admitted", ready: true},
		"another route":   unproven(map[string]error{"192.0.2.1": dropped, "192.0.2.2": nil}, nil),
		"booting":         unproven(map[string]error{"192.0.2.1": fmt.Errorf("dial: %w", syscall.ECONNREFUSED)}, nil),
		"private network": unproven(map[string]error{"10.0.0.1": dropped}, nil),
		"no proxies":      unproven(nil, nil),
		"listing fails":   unproven(blocked, errors.New("unavailable")),
		"address unknown": {ranges: old, first: []string{down}, proxies: blocked},
		"address stale":   {ranges: old, later: []string{down}, proxies: blocked},
		"manual firewall": {proxies: blocked},
	})
}

// A split-tunnel VPN takes the target's connection and those of the proxies by different routes.
func TestCheck_ReportsBlockedProxiesAlthoughTheAddressIsAdmitted(t *testing.T) {
	dropped := os.ErrDeadlineExceeded
	blocked := map[string]error{"192.0.2.1": dropped, "192.0.2.2": dropped}
	for _, entry := range []string{"auto", "203.0.113.0/24"} {
		ranges := []string{entry}
		unproven := func(proxies map[string]error, change func(*v1.ProxyStatus)) checkCase {
			return checkCase{ranges: ranges, proxies: proxies, change: change, reason: "Admitted", ready: true}
		}
		runCheckCases(t, map[string]checkCase{
			entry + " cut off":      {ranges: ranges, proxies: blocked, reason: "ProxiesUnreachable", message: home},
			entry + " one responds": unproven(map[string]error{"192.0.2.1": dropped, "192.0.2.2": nil}, nil),
			entry + " booting":      unproven(blocked, func(s *v1.ProxyStatus) { s.InstanceCreatedAt = time.Now() }),
			entry + " healthy":      unproven(blocked, func(s *v1.ProxyStatus) { s.Healthy = new(true) }),
		})
	}
}

func TestCheck_NamesWhatKeepsAutoFromWorking(t *testing.T) {
	auto, uplinks := []string{"auto"}, []string{moved, home}
	runCheckCases(t, map[string]checkCase{
		"working":      {ranges: auto, hosts: []string{"a"}, reason: "Admitted", ready: true, message: home},
		"never known":  {ranges: auto, first: []string{down}, reason: "AddressUnknown", message: "(the target is down)"},
		"stale":        {ranges: auto, later: []string{down}, reason: "AddressUnknown", message: "still admits " + home},
		"one failure":  {ranges: auto, later: []string{home, down}, reason: "Admitted", ready: true},
		"two uplinks":  {ranges: auto, later: uplinks, reason: "AddressUnstable", message: moved + "/32"},
		"both listed":  {ranges: []string{"auto", moved + "/32"}, later: uplinks, reason: "Admitted", ready: true},
		"update fails": {ranges: auto, syncErr: errors.New("403"), reason: "UpdateFailed", message: "403"},
		"not listed":   {ranges: auto, syncErr: providererr.ErrNotListed},
		"two machines": {ranges: auto, hosts: []string{"a", "b"}, reason: "SeveralMachines", message: "(a, b)"},
	})
}

func TestCheck_SaysThatAutoNeedsATarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.keeper = NewKeeper(nil, slog.New(slog.DiscardHandler))
		f.add("a", "auto")
		targets := make(chan []providers.TargetStatus)
		go func() { targets <- Check{Keeper: f.keeper, Providers: f}.Targets(t.Context(), "a") }()
		synctest.Wait() // the check waits for the first round
		f.start()
		require.Contains(t, (<-targets)[0].Message, "health.target is not set")
	})
}

func TestSample_PrefersHealthyProxies(t *testing.T) {
	var all []*v1.Proxy
	for i := range 2 * sampleSize {
		all = append(all, running(fmt.Sprintf("192.0.2.%d", i)))
	}
	all[9].Status.Healthy = new(true)
	require.Len(t, sample(all), sampleSize)
	require.Equal(t, "192.0.2.9:3128", sample(all)[0])
}
