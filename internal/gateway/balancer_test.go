package gateway

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/access"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/target"
)

func TestSelection_IsEvenOverExitIPs(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, "a1", "a2", "b", "c", "held", "unhealthy", "draining")
		fleet[1].Status.EgressIP = fleet[0].Status.EgressIP
		fleet[4].Status.Held, fleet[5].Status.Healthy, fleet[6].Status.Phase = true, new(false), v1.PhaseDeleting
		l.start(fleet...)
		assert.Equal(t, map[string]int{"a1": 2, "a2": 2, "b": 4, "c": 4}, l.countExits(12, ""))
	})
}

func TestSelection_RotatesForEachHost(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, "a", "b")
		l.start(fleet...)
		var exits string
		for _, host := range []string{"x", "y", "x", "y", "z"} {
			exits += l.request(protocolConnect, host+".invalid", "").exit
			l.setFleet(fleet...)
		}
		assert.Equal(t, "abbaa", exits)
	})
}

func TestSelection_FollowsUserName(t *testing.T) {
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		fleet := l.upstreams(working, "a", "b", "c", "d")
		fleet[1].Metadata.Namespace, fleet[2].Spec.Provider, fleet[3].Spec.Placement.Region = "shop", "gcp", "us-east1"
		l.useList(l.upstream("listed", working).addr)
		l.start(fleet...)
		for user, want := range map[string]string{
			"namespace-shop": "b", "provider-gcp": "c", "region-us-east1,provider-local": "d", "provider-static": "listed",
		} {
			for range 3 {
				assert.Equal(t, want, l.request(p, site, user).exit, user)
			}
		}
		assert.Len(t, l.countExits(5, "crawler"), 5)
		l.request(p, site, "pool-none").assertRefused(t, http.StatusServiceUnavailable, "no ready proxy")
		l.request(p, site, "city-x").assertRefused(t, http.StatusBadRequest, "pool, namespace, provider, region and session")
	})
}

func TestSelection_SkipsBannedExitsForThatSite(t *testing.T) {
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, "a", "b", "c")
		l.start(fleet...)
		l.ban(fleet[0], site)
		assert.Equal(t, map[string]int{"b": 3, "c": 3}, l.countExits(6, ""))
		l.ban(fleet[1], site)
		l.ban(fleet[2], site)
		l.request(protocolHTTP, "WWW."+site+".", "").assertRefused(t, http.StatusServiceUnavailable, "banned")
		assert.Equal(t, http.StatusOK, l.request(protocolHTTP, "other.invalid", "").status)
	})
}

func TestSelection_IsPerPlainRequest(t *testing.T) {
	l := newLab(t)
	l.start(l.upstreams(working, "a", "b", "c")...)
	c := l.client()
	var exits string
	for range 6 {
		exits += c.request(protocolHTTP, site, "").exit
	}
	assert.Equal(t, "abcabc", exits)
	for i := range 20 {
		user := fmt.Sprint("session-", i%10)
		assert.Equal(t, l.exit(user), c.request(protocolHTTP, site, user).exit)
	}
}

func TestSelection_ExaminesFewOfManyUpstreams(t *testing.T) {
	l := newLab(t)
	lines := make([]string, 10_000)
	for i := range lines {
		lines[i] = fmt.Sprintf("http://user%d:password@127.0.0.1:1", i)
	}
	l.useList(lines...)
	g := New(l.opts)
	first := &request{grant: access.Everything(), visit: g.visit(target.Target{Host: site}, site)}
	_, err := g.balancer.pick(g.inventory.current(), first)
	require.NoError(t, err)
	members := first.group.members
	require.Len(t, members, len(lines))

	// A new sticky id scans the hashes, and examines only those that beat the best so far.
	for session, most := range map[string]int{"": 1, "cart": 30} {
		r := &request{grant: first.grant, visit: first.visit, session: session}
		_, err := g.balancer.pick(g.inventory.current(), r)
		require.NoError(t, err)
		assert.Same(t, &members[0], &r.group.members[0], "the group is filled once")
		examined := 0
		require.NotNil(t, g.balancer.choose(r, func(*member) bool { examined++; return true }))
		assert.LessOrEqual(t, examined, most, session)
	}
}
