package upstream

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
)

func TestErrorPage_AdvisesOnlyWhenTheTargetWasNotReached(t *testing.T) {
	const unreached = "the upstream proxy got no response from the target: "
	for status, want := range map[int]string{
		http.StatusBadGateway:          unreached + "502 Bad Gateway" + unreachableAdvice,
		http.StatusServiceUnavailable:  unreached + "503 Service Unavailable" + unreachableAdvice,
		http.StatusGatewayTimeout:      unreached + "504 Gateway Timeout" + unreachableAdvice,
		http.StatusForbidden:           "the upstream proxy sent its own error page: 403 Forbidden",
		http.StatusInternalServerError: "the upstream proxy sent its own error page: 500 Internal Server Error",
	} {
		resp := &http.Response{StatusCode: status, Header: http.Header{"Server": {"tinyproxy/1.11.1"}}}
		require.Equal(t, want, errorPage(resp, basicauth.Login{}).Details)
	}
}
