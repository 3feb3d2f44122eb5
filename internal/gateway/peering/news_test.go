package peering

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// newsNode is a node that counts the facts that it applies.
type newsNode struct {
	*node
	applied atomic.Int64
}

func (c *cluster) startWithNews(host int, changes ...func(*Options)) *newsNode {
	n := new(newsNode)
	withNews := func(o *Options) {
		o.News = sitenews.NewLog(sitenews.Options{
			Now:    time.Now,
			BanFor: time.Hour,
			Apply:  func(sitenews.Fact) { n.applied.Add(1) },
		})
	}
	n.node = c.start(host, append(changes, withNews)...)
	return n
}

func (n *node) seePauses(count int) {
	for i := range count {
		n.Note(sitenews.NewFact(sitenews.Pause, fmt.Sprint("shop", i, ".example"), "", time.Now(), time.Minute))
	}
}

func (n *node) postExchange(from *node, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(n.ctx, http.MethodPost, exchangePath, strings.NewReader(body))
	r.Header = from.credentials(n.id)
	w := httptest.NewRecorder()
	n.Handler(nil).ServeHTTP(w, r)
	return w
}

// servePeer serves a gateway that gives one answer to every exchange.
func (c *cluster) servePeer(host int, answer string) {
	c.serve(host, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		if r.URL.Path == greetPath {
			respond(w, greeting{ID: fmt.Sprintf("%064d", host)})
			return
		}
		_, _ = io.WriteString(w, answer)
	}))
}

func TestNews_ArrivesOnceInSeveralMessages(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		const count = 2*maxFacts + 1
		c.list(1, 2)
		a := c.startWithNews(1)
		b := c.startWithNews(2)
		advance(5 * time.Second)
		a.seePauses(count)
		advance(roundInterval + roundInterval/2)
		require.EqualValues(t, count, b.applied.Load())

		advance(5 * time.Second)
		require.Zero(t, a.applied.Load())
		require.EqualValues(t, count, b.applied.Load())
		lacking := a.answerNews(b.newsForCall(a.id))
		require.Empty(t, lacking.Facts, "nothing is sent again")
	})
}

func TestNews_SurvivesALostAnswer(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.list(1, 2)
		a := c.startWithNews(1)
		b := c.startWithNews(2)
		advance(5 * time.Second)
		a.fault.Store(new(func(w http.ResponseWriter, r *http.Request) bool {
			a.Handler(nil).ServeHTTP(httptest.NewRecorder(), r)
			w.WriteHeader(http.StatusBadGateway)
			return true
		}))
		advance(time.Second) // for a call that is under way
		a.seePauses(1)
		advance(5 * time.Second)
		require.Zero(t, b.applied.Load())
		a.fault.Store(nil)
		advance(2 * time.Second)
		require.EqualValues(t, 1, b.applied.Load())
	})
}

// stallingLedger stands for a process that is frozen just after an answer has arrived.
type stallingLedger struct{ fakeLedger }

func (*stallingLedger) Complete(usage.Record) { <-time.After(10 * time.Second) }

func TestNews_IsIgnoredOnceItsAgesAreOutOfDate(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.list(1, 2)
		c.servePeer(2, `{"complete": true, "news": {"facts": [{"kind": "pause", "domain": "shop.example"}]}}`)
		frozen := c.startWithNews(1, func(o *Options) { o.Ledger = new(stallingLedger) })
		advance(time.Minute)
		require.Zero(t, frozen.applied.Load())
	})
}

func TestNews_OfALeavingGatewayArrivesUntilItsEnd(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, c *cluster) {
		c.list(1, 2)
		leaving := c.startWithNews(1)
		b := c.startWithNews(2)
		advance(5 * time.Second)
		leaving.Leave()
		advance(time.Minute)
		leaving.seePauses(1)
		b.seePauses(2) // the first of which is the same fact
		advance(2500 * time.Millisecond)
		require.EqualValues(t, 1, leaving.applied.Load())
		require.Empty(t, leaving.newsForCall(b.id).Facts, "nothing is sent again")

		leaving.seePauses(3)
		leaving.stop()
		require.EqualValues(t, 3, b.applied.Load())
	})
}

func TestNews_KeepsItsWireFormat(t *testing.T) {
	t.Parallel()
	ban := sitenews.Event{Kind: sitenews.Ban, Domain: "shop.example", Exit: "static-0a", Length: 3, Stamp: 4}
	text, err := json.Marshal(exchange{News: news{Heard: 1, Through: 2, Facts: []sitenews.Told{{Event: ban, Age: 5}}}})
	require.NoError(t, err)
	require.JSONEq(t, `{"news": {"heard": 1, "through": 2, "facts": [
		{"kind": "ban", "domain": "shop.example", "exit": "static-0a", "length": 3, "stamp": 4, "age": 5}]}}`,
		string(text))
}

func TestNews_ThatIsTooLargeOrMalformedIsRefusedAndReported(t *testing.T) {
	t.Parallel()
	const fact = `{"kind": "pause", "domain": "other.example"}`
	for _, facts := range []string{strings.Repeat(fact+",", maxFacts) + fact, fact + `, {"age": "old"}`} {
		simulate(t, func(t *testing.T, c *cluster) {
			message := `{"news": {"facts": [` + facts + `]}}`
			c.list(1, 2, 3)
			a := c.startWithNews(1)
			b := c.startWithNews(2)
			c.servePeer(3, message)
			a.seePauses(1)
			advance(reportAfter + time.Second)
			require.Equal(t, http.StatusBadRequest, a.postExchange(b.node, message).Code)
			require.Zero(t, a.applied.Load())
			require.Len(t, a.Unreachable(), 1)
		})
	}
}
