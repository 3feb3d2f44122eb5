package invoke

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/temporal"

	"github.com/egressfleet/egressfleet/activities/providererr"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
)

func TestLimitRetries_BacksOffThrottledCall(t *testing.T) {
	t.Parallel()
	cause := providers.WithRetryAfter(errors.New("too many requests"), 2*time.Second)
	throttled := providererr.Encode(providers.Wrap(providers.ErrQuotaExceeded, providers.OpGet, "p", "a/b", cause))
	for elapsed, want := range map[time.Duration]time.Duration{
		0:                       2 * time.Second,
		6 * time.Second:         6 * time.Second,
		time.Minute:             maxThrottleBackoff,
		providererr.RetryWindow: 2 * time.Second, // for a watch, which retries within its attempt
	} {
		var app *temporal.ApplicationError
		require.ErrorAs(t, limitRetries(throttled, elapsed), &app)
		require.Equal(t, want, app.NextRetryDelay(), elapsed)
		require.Equal(t, elapsed == providererr.RetryWindow, app.NonRetryable(), elapsed)
		require.Equal(t, v1.ReasonQuotaExceeded, providererr.Decode(app).Reason, elapsed)
	}
}
