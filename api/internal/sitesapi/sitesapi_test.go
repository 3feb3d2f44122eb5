package sitesapi

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	"github.com/egressfleet/egressfleet/api/internal/peers"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/access"
	"github.com/egressfleet/egressfleet/internal/gateway/peerlist"
)

// servePeer starts a gateway's port that responds with s.
func servePeer(t *testing.T, id string, s v1.Statistics) (address string) {
	t.Helper()
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/v1/sites" || r.URL.Query().Has("proxy") {
			http.Error(w, `{"type": "urn:egressfleet:problem:no-such-route"}`, http.StatusNotFound)
			return
		}
		assert.NoError(t, json.NewEncoder(w).Encode(s))
	})
	server := httptest.NewServer(peers.Greet(id, h))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}

func TestStatistics_CountsOnlySoundAnswersOnce(t *testing.T) {
	t.Parallel()
	traffic := func(since int, requests int64, token string) v1.Statistics {
		return v1.Statistics{Since: minute(since), Total: v1.Traffic{Requests: requests}, Token: token}
	}
	entries := []string{
		servePeer(t, "once", traffic(1, 1, "")),
		servePeer(t, "twice", traffic(2, 10, "")),
		servePeer(t, "twice", traffic(2, 10, "")), // its second address
		servePeer(t, "empty", v1.Statistics{}),
		servePeer(t, "otherTokens", traffic(3, 100, "crawler")),
	}
	h := &Handler{Peers: &peers.Client{List: peerlist.List{Entries: entries}}}
	s, err := h.Statistics(access.With(t.Context(), access.Everything()), openapi.ListSitesParams{})
	require.NoError(t, err)
	require.EqualValues(t, 11, s.Total.Requests)
	require.Equal(t, []v1.Gateway{
		{Name: entries[0]},
		{Name: entries[1]},
		{Name: entries[3], Error: peerlist.ErrWrongAnswer.Error()},
		{Name: entries[4], Error: "it gives the token other permissions; give it the same api.tokensFile as the API"},
	}, s.Gateways)
}
