package upstream

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/basicauth"
)

func TestRedactLogin_CoversTheReasonPhrase(t *testing.T) {
	resp := &http.Response{StatusCode: http.StatusForbidden, Status: "403 Not for ann:plum"}
	redactLogin(resp, basicauth.Login{User: "ann", Password: "plum"})
	require.Equal(t, "403 Not for ********", resp.Status)
}
