package gateway

import (
	"net/http"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func TestAlwaysChallenge_AsksHTTPClientsForAnyLogin(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.opts.AlwaysChallenge = true
		l.start(l.upstream("a", working))
		for _, p := range []protocol{protocolConnect, protocolHTTP} {
			l.request(p, site, "").assertRefused(t, http.StatusProxyAuthRequired, "any password")
			assert.Equal(t, 1, l.counted(p, proxyerr.ResultChallenged))
			for _, userinfo := range []string{"session-1:anything", "session-1", ":"} {
				assert.Equal(t, "a", l.request(p, site, userinfo).exit)
			}
		}
		assert.Equal(t, "a", l.request(protocolSOCKS, site, "").exit)
		l.clientIP = "192.0.2.1"
		l.request(protocolHTTP, site, "").assertRefused(t, http.StatusForbidden, "api.tokensFile")
	})
}

func TestAlwaysChallenge_SourceAnswersWithEmptyPassword(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useTokens("one: scopes: [gateway]")
		l.opts.AlwaysChallenge, l.opts.Sources = true, []Source{{netip.MustParsePrefix("127.0.0.0/8"), "one"}}
		l.start(l.upstream("a", working))
		l.request(protocolConnect, site, "").assertRefused(t, http.StatusProxyAuthRequired, "empty password")
		assert.Equal(t, "a", l.exit("session-1"))
		l.request(protocolConnect, site, "session-1:wrong").assertRefused(t, http.StatusProxyAuthRequired, "gateway scope")
	})
}

func TestChallenge_IsCountedApartFromFailedLogins(t *testing.T) {
	t.Parallel()
	eachProtocol(t, func(t *testing.T, l *lab, p protocol) {
		l.useTokens("one: scopes: [gateway]")
		l.start()
		l.request(p, site, "")
		l.request(p, site, "x:wrong")
		synctest.Wait()
		want := []int{1, 1}
		if p == protocolSOCKS { // has no challenge, so the client will not try again
			want = []int{0, 2}
		}
		assert.Equal(t, want, []int{l.counted(p, proxyerr.ResultChallenged), l.counted(p, proxyerr.ResultUnauthorized)})
	})
}
