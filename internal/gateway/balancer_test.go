package gateway

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

func TestSelection_IsEvenOverExitIPs(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		fleet := l.upstreams(working, "a1", "a2", "b", "c", "held", "unhealthy", "draining")
		fleet[1].Status.EgressIP = fleet[0].Status.EgressIP
		fleet[4].Status.Held, fleet[5].Status.Healthy, fleet[6].Status.Phase = true, new(false), v1.PhaseDeleting
		l.start(fleet...)
		assert.Equal(t, map[string]int{"a1": 2, "a2": 2, "b": 4, "c": 4}, l.countExits(12, ""))
	})
}

func TestSelection_RotatesForEachHost(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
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
	t.Parallel()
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
