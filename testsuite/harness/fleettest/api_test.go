package fleettest

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

type attempt struct{ key, body string }

// scriptedAPI responds with statuses in turn, and repeats the last one. attempts returns the
// requests so far.
func scriptedAPI(t *testing.T, retryAfter string, statuses ...int) (api API, attempts func() []attempt) {
	t.Helper()
	var mu sync.Mutex
	var seen []attempt
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, attempt{r.Header.Get("Idempotency-Key"), string(body)})
		w.Header().Set("Retry-After", retryAfter)
		w.WriteHeader(statuses[min(len(seen), len(statuses))-1])
	}))
	t.Cleanup(server.Close)
	return NewAPI(t, server.URL), func() []attempt {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(seen)
	}
}

func TestAPI_RepeatsWriteWithSameKeyAndBody(t *testing.T) {
	t.Parallel()
	api, attempts := scriptedAPI(t, "0", 503, 429, 201)
	api.Create("a", v1.ProxySpec{Provider: "local"})
	first := attempts()[0]
	require.NotEmpty(t, first.key)
	require.Contains(t, first.body, "local")
	require.Equal(t, []attempt{first, first, first}, attempts())

	api.Create("a", v1.ProxySpec{Provider: "local"})
	require.NotEqual(t, first.key, attempts()[3].key, "another call is another request")
}

func TestAPI_RetriesOnlyAsDocumented(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		method, retryAfter string
		statuses           []int
		want, attempts     int
	}{
		"a read":                      {http.MethodGet, "0", []int{503, 404}, 404, 2},
		"a delete that took effect":   {http.MethodDelete, "0", []int{503, 404}, 202, 2},
		"a delete that was throttled": {http.MethodDelete, "0", []int{429, 404}, 404, 2},
		"an internal error":           {http.MethodPost, "0", []int{500, 200}, 500, 1},
		"no Retry-After":              {http.MethodGet, "", []int{503, 200}, 503, 1},
		"a delay beyond the limit":    {http.MethodGet, "3600", []int{503, 200}, 503, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			api, attempts := scriptedAPI(t, tc.retryAfter, tc.statuses...)
			status, _ := api.Call(tc.method, ProxyPath("a"), nil)
			require.Equal(t, tc.want, status)
			require.Len(t, attempts(), tc.attempts)
		})
	}
}

func TestAPI_StopsRetryingAtTheLimit(t *testing.T) {
	t.Parallel()
	api, _ := scriptedAPI(t, "0", 503)
	api.RetryLimit = Tick
	require.Equal(t, 503, api.Status("/"))
}

func TestAPI_Shows503ToTestsThatAskForIt(t *testing.T) {
	t.Parallel()
	api, _ := scriptedAPI(t, "0", 503, 503, 503, 200)
	require.False(t, api.Ready())
	require.Equal(t, 503, api.WithoutRetries().Status("/"))
	api.Expect(503, http.MethodGet, "/", nil)
}
