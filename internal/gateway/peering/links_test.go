package peering

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

func TestUnreachable_NamesEachReasonOnceItLasts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.list(1, 2, 3, 4, 5, 6, 7)
		c.start(3, func(o *Options) { o.List.Entries = []string{address(3)} })
		c.serve(4, (*Group)(nil).Handler(nil))
		c.serve(5, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
		c.serve(6, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get(secretHeader) != "" {
				t.Error("a program that is not a gateway has got the secret")
			}
		}))
		c.start(7)
		n := c.start(1)
		advance(time.Minute)
		require.Empty(t, n.Unreachable(), "there is nothing to share")
		require.Empty(t, c.logs.String())

		n.ledger.setBudgets()
		const refused = "it does not answer (connection refused); check that it runs, or remove it from gateway.peers"
		require.Equal(t, []v1.Gateway{
			{Name: address(2), Error: refused},
			{Name: address(3), Error: errNotListed.Error()},
			{Name: address(4), Error: errNotListed.Error()},
			{Name: address(5), Error: peerlist.ErrWrongAnswer.Error()},
			{Name: address(6), Error: peerlist.ErrWrongAnswer.Error()},
		}, n.Unreachable())
		require.InDelta(t, 3.5, n.Stretch(), 0)
		advance(time.Minute)
		require.Equal(t, 5, strings.Count(c.logs.String(), "level=WARN"))

		c.list(1, 2, 8)
		c.start(2)
		advance(30 * time.Second)
		require.Empty(t, n.Unreachable(), "a Pod that is starting is not reported")
		require.Equal(t, 1, strings.Count(c.logs.String(), "level=INFO"))
	})
}

func TestUnreachable_EndsSomeTimeAfterTheLastSharedTurn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.list(1, 2)
		n := c.start(1)
		_, err := n.pacer.Acquire(t.Context(), withDelay("shop", delay), time.Now().Add(time.Minute))
		require.NoError(t, err)
		advance(time.Minute)
		require.Len(t, n.Unreachable(), 1)
		advance(sharedLately)
		require.Empty(t, n.Unreachable())
	})
}

func TestMembers_DoNotDependOnHowTheyAreListed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.listed = []netip.Addr{ip(2), netip.IPv6Loopback()} // without the first gateway; nothing listens on IPv6
		first := c.start(1)
		second := c.start(2, func(o *Options) { o.List.Entries = []string{address(1), address(2)} })
		check := func() {
			advance(5 * time.Second)
			for _, n := range []*node{first, second} {
				require.ElementsMatch(t, []string{first.id, second.id}, n.view.Load().ids())
				require.InDelta(t, 1, n.Stretch(), 0)
			}
		}
		check()
		c.mu.Lock()
		c.dnsDown = true
		c.mu.Unlock()
		check()
	})
}

func TestHandler_ServesOnlyListedGatewaysAndValidMessages(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		nodes := c.startAll(2)
		callee := nodes[0]
		callee.ledger.setBudgets()
		callee.ledger.Merge(counted("a", 5))
		post := func(path, secret, to, body string) *httptest.ResponseRecorder {
			r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, path, strings.NewReader(body))
			r.Header = http.Header{secretHeader: {secret}, calleeHeader: {to}}
			w := httptest.NewRecorder()
			callee.Handler(nil).ServeHTTP(w, r)
			return w
		}
		counts, err := json.Marshal(exchange{Counts: counted("x", 100)})
		require.NoError(t, err)
		const claim = `{"site": "shop", "rateSpacing": 1, "length": 1}`
		for _, secret := range []string{"", "a-crawlers-token", nodes[1].id, callee.id} {
			for path, body := range map[string]string{exchangePath: string(counts), reservePath: claim} {
				w := post(path, secret, callee.id, body)
				require.Equal(t, http.StatusForbidden, w.Code)
				require.Equal(t, notListedText+"\n", w.Body.String())
			}
		}

		secret := nodes[1].secret
		require.Equal(t, http.StatusGone, post(exchangePath, secret, peerlist.NewSecret().ID(), string(counts)).Code)
		tooLarge := strings.Repeat(" ", peerlist.MaxBodyBytes) + string(counts)
		require.Equal(t, http.StatusBadRequest, post(exchangePath, secret, callee.id, tooLarge).Code)
		require.Equal(t, http.StatusBadRequest, post(reservePath, secret, callee.id, `{"length": -1}`).Code)
		require.Equal(t, http.StatusOK, post(reservePath, secret, callee.id, claim).Code)
		require.EqualValues(t, 5, callee.total())
	})
}
