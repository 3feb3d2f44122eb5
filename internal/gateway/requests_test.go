package gateway

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/requestlog"
)

func (l *lab) latest(q requestlog.Query) []v1.GatewayRequest {
	list, err := l.Requests(q)
	require.NoError(l.t, err)
	return list.Items
}

func (u *testUpstream) attempt(failure string) v1.Attempt {
	return v1.Attempt{Exit: u.Status.EgressIP, Proxy: "default/" + u.Metadata.Name, Error: failure}
}

func TestRequests_ListEachExitTriedAndTheWait(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("ann: scopes: [gateway]")
		dead, b := l.upstream("dead", nil), l.upstream("b", working)
		l.start(dead, b)
		l.pauseSite(3 * time.Second)
		start := time.Now()
		require.Equal(t, http.StatusOK, l.client().request(p, "www."+site, "x:secret-ann").status) // it stays open
		require.Equal(t, []v1.GatewayRequest{{
			At: start.UTC(), Token: "ann", Host: "www." + site, Tunnel: p.isTunnel(), Status: http.StatusOK,
			Attempts:    []v1.Attempt{dead.attempt("the upstream proxy refused the connection"), b.attempt("")},
			WaitSeconds: 3, Seconds: 3,
		}}, l.latest(requestlog.Query{}))
	})
}

func TestRequests_ListRefusalsWithoutSecrets(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("ann: scopes: [gateway]")
		l.useList("http://secret-user:secret-password@" + l.upstream("a", requiresLogin(login{"a", "b"})).addr)
		l.start()
		l.request(p, site, "session-private:secret-wrong")
		l.request(p, site, "private-private,x:secret-ann")
		l.request(p, site, "provider-private:secret-ann")
		l.request(p, site, "session-private:secret-ann")
		l.pauseSite(time.Minute)
		l.request(p, site, "session-private:secret-ann")
		advance(time.Second)

		requests := l.latest(requestlog.Query{Failed: true})
		var statuses []int
		for _, r := range requests {
			statuses = append(statuses, r.Status)
			require.NotEmpty(t, r.Error)
			if p != protocolSOCKS { // which names the host only after the login
				require.Equal(t, site, r.Host)
			}
		}
		require.ElementsMatch(t, []int{407, 400, 503, 502, 429}, statuses)
		text, err := json.Marshal(requests)
		require.NoError(t, err)
		require.NotRegexp(t, "secret|private|page", string(text))
		require.Len(t, l.latest(requestlog.Query{Token: "ann"}), 4)
	})
}

func TestRequests_OmitTheChallengeBeforeALogin(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("ann: scopes: [gateway]")
		l.start()
		require.Equal(t, http.StatusProxyAuthRequired, l.request(protocolConnect, site, "").status)
		require.Empty(t, l.latest(requestlog.Query{}))
	})
}

func TestRequests_FailAsInTheStatistics(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", rate: 50}, {match: api.` + site + `, rate: 100}]`)
		a := l.upstream("a", respondsStatus(404))
		l.start(a)
		l.request(protocolHTTP, "api."+site, "")
		l.request(protocolHTTP, "www."+site, "")
		a.set(respondsStatus(401))
		l.request(protocolHTTP, site, "")

		failed := l.latest(requestlog.Query{Failed: true})
		require.Len(t, failed, 1)
		require.Equal(t, []v1.Attempt{a.attempt("the site answered 401")}, failed[0].Attempts)
		require.Empty(t, failed[0].Error)
		require.Len(t, l.latest(requestlog.Query{Site: "img." + site}), 2, "the rule makes a site of its own")
		require.Equal(t, map[string]int64{"401": 1, "404": 2}, l.Statistics(everything).Exits[0].Statuses)
	})
}

func TestRequests_ListARetryAfterARefusal(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: "*", banStatus: [403], retryBanned: true}]`)
		a, b := l.upstream("a", respondsStatus(403)), l.upstream("b", working)
		l.start(a, b)
		l.get("/", "")
		got := l.latest(requestlog.Query{})[0]
		require.False(t, got.Failed)
		require.Equal(t, []v1.Attempt{a.attempt("the site answered 403"), b.attempt("")}, got.Attempts)
	})
}

func TestRequests_ListAClientThatLeft(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.start(l.upstream("a", working))
		l.pauseSite(time.Minute)
		c := l.client()
		c.send("GET http://" + site + "/ HTTP/1.1\r\nHost: " + site + "\r\n\r\n")
		advance(5 * time.Second)
		require.NoError(t, c.Close())
		advance(time.Second)
		got := l.latest(requestlog.Query{Failed: true})[0]
		require.Zero(t, got.Status)
		require.InDelta(t, 5, got.WaitSeconds, 1)
	})
}

func TestRequests_ListThoseInsideAnInterceptedTunnel(t *testing.T) {
	eachVersion(t, func(t *testing.T, l *tlsLab) {
		l.start(l.exits("a")...)
		l.crawler(intercepted).get("/")
		requests := l.latest(requestlog.Query{Site: site})
		require.Len(t, requests, 2)
		require.True(t, requests[0].Tunnel)
		require.Len(t, requests[1].Attempts, 1)
		require.Equal(t, map[string]int64{"200": 1}, l.Statistics(everything).Total.Statuses)
	})
}
