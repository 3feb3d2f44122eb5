package cloudapi_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func TestUntilReset_UsesOnlyTheServersClock(t *testing.T) {
	t.Parallel()
	const date = "Thu, 01 Jan 1970 00:01:00 GMT"
	until := func(reset, date string) time.Duration {
		return cloudapi.UntilReset(http.Header{"Ratelimit-Reset": {reset}, "Date": {date}}, time.Hour)
	}
	require.Equal(t, 30*time.Second, until("90", date))
	require.Equal(t, time.Hour, until("soon", date))
	require.Equal(t, time.Hour, until("90", ""))
}
