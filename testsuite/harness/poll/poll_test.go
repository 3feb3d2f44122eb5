package poll

import (
	"context"
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUntil_EndsAtSuccessAbortOrTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pending := errors.New("pending")
		until := func(second error) (calls int, err error) {
			err = Until(t.Context(), 5*time.Second, 2*time.Second, func(context.Context) error {
				calls++
				if calls == 2 {
					return second
				}
				return pending
			})
			return calls, err
		}

		for result, want := range map[error]error{Abort(nil): nil, Abort(io.EOF): io.EOF} {
			calls, err := until(result)
			require.Equal(t, want, err)
			require.Equal(t, 2, calls)
		}

		calls, err := until(pending)
		require.ErrorIs(t, err, pending)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 3, calls)
	})
}
