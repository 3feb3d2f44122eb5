package providers_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestLogin_IsRedacted(t *testing.T) {
	t.Parallel()
	req := providers.CreateRequest{Login: providers.Login{User: "sentinel", Password: "sentinel"}}
	var out strings.Builder
	fmt.Fprintf(&out, "%v %+v %#v %q", req, req, req, req.Login)
	slog.New(slog.NewJSONHandler(&out, nil)).Info("create", slog.Any("request", req), slog.Any("login", req.Login))
	require.NotContains(t, out.String(), "sentinel")
}
