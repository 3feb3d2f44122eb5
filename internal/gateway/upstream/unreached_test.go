package upstream

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
)

func TestErrorPage_TakesNoRefusalForADeadHost(t *testing.T) {
	t.Parallel()
	for status, want := range map[int]proxyerr.Unreached{
		http.StatusServiceUnavailable: proxyerr.UnknownName,
		http.StatusForbidden:          "",
	} {
		resp := &http.Response{StatusCode: status, Header: http.Header{"X-Squid-Error": {"ERR_CANNOT_FORWARD 0"}}}
		require.Equal(t, want, errorPage(resp, basicauth.Login{}).Unreached, status)
	}
}
