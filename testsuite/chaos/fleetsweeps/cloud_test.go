package fleetsweeps

import (
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

// newTestCloud returns a cloud with one instance, and a function that probes it.
func newTestCloud(t *testing.T) (c *cloud, s *probeTarget, probeReason func() string) {
	t.Helper()
	s, err := newProbeTarget(t.Context())
	require.NoError(t, err)
	t.Cleanup(s.close)
	e, err := newProxyServer(t.Context())
	require.NoError(t, err)
	t.Cleanup(e.close)
	c = newCloud(e)
	_, err = c.Create(t.Context(), providers.CreateRequest{Name: "a", UID: "u", Installation: scenario.Installation})
	require.NoError(t, err)
	address := net.JoinHostPort(c.instancesOf("u")[0].IP, strconv.Itoa(e.Port))
	return c, s, func() string {
		return new(probe.Prober).Probe(t.Context(), s.target(), probe.Proxy{Address: address}).Reason
	}
}

func TestCloud_ProbeReflectsInstanceState(t *testing.T) {
	t.Parallel()
	c, s, probeReason := newTestCloud(t)
	require.Equal(t, v1.ReasonHealthy, probeReason())
	ip := c.instancesOf("u")[0].IP
	c.proxyServer.refuse(true, ip)
	require.Equal(t, v1.ReasonRefused, probeReason())
	c.proxyServer.refuse(false, ip)
	require.Equal(t, v1.ReasonHealthy, probeReason())
	s.down()
	require.Equal(t, v1.ReasonInconclusive, probeReason())
	require.NoError(t, s.up(t.Context()))
	require.Equal(t, v1.ReasonHealthy, probeReason())
	c.lose("u")
	require.Equal(t, v1.ReasonUnreachable, probeReason())
}

func TestCloud_DeletedInstanceIsUnreachable(t *testing.T) {
	t.Parallel()
	c, _, probeReason := newTestCloud(t)
	require.NoError(t, c.Delete(t.Context(), c.instancesOf("u")[0].ID))
	require.Equal(t, v1.ReasonUnreachable, probeReason())
}

func TestCloud_LogsEvents(t *testing.T) {
	t.Parallel()
	start := time.Now()
	c, _, _ := newTestCloud(t)
	req := providers.CreateRequest{Name: "a", UID: "u", Installation: scenario.Installation}
	_, err := c.Create(t.Context(), req)
	require.NoError(t, err)
	c.lose("u")
	id, err := c.Create(t.Context(), req)
	require.NoError(t, err)
	c.backend.Break(providers.ErrTransient)
	require.Error(t, c.Delete(t.Context(), id))
	_, err = c.ListByTag(t.Context())
	require.Error(t, err)
	require.EqualValues(t, 1, c.failedLists.Load())
	c.backend.Heal()
	require.NoError(t, c.Delete(t.Context(), id))
	require.NoError(t, c.Delete(t.Context(), id), "again")
	instances, log := c.snapshot()
	require.Empty(t, instances)
	var got []string
	for i, ev := range log {
		require.Equal(t, "u", ev.UID)
		require.WithinRange(t, ev.At, start, time.Now())
		require.False(t, i > 0 && ev.Kind == created && ev.IP == log[i-1].IP, "a new instance gets a new address")
		got = append(got, ev.Kind)
	}
	require.Equal(t, []string{created, lost, created, deleted}, got)
}
