package traffic

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

func TestSource_StopKeepsTheRequestsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewSource[int](t.Context())
		slow := func(n int) int {
			<-time.After(time.Hour)
			return n
		}
		s.Pace(2*time.Second, 100, slow)
		s.Repeat(time.Second, func() int { return slow(-1) })

		<-time.After(5 * time.Second)
		require.Equal(t, []int{0, -1, 1, 2}, s.Stop())
	})
}

// Suites require that no request fails, which proves nothing unless each kind of loss counts.
func TestSend_ReportsEachLossAndRepeatsNoRequest(t *testing.T) {
	site := testsite.Start(t, testsite.Options{Answer: func(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
		w.Header().Set("Proxy-Status", `egressfleet; next-hop="default/a"`)
		switch v.Path {
		case "/refused":
			w.WriteHeader(http.StatusBadGateway)
		case "/cut":
			w.Header().Set("Content-Length", "9")
		case "/dropped":
			panic(http.ErrAbortHandler)
		}
	}})
	transport := Transport(nil, nil)
	var requests []Request
	var members []string
	for _, path := range []string{"/served", "/dropped", "/refused", "/cut"} {
		r := Send(t.Context(), transport, http.MethodGet, site.Plain.URL+path)
		requests = append(requests, r)
		members = append(members, r.Member)
	}

	require.Equal(t, requests[1:], Failures(requests))
	require.Equal(t, []string{"a", "", "", "a"}, members)
	require.Len(t, site.Visits(), len(requests))
}
