package temporalconn

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/serviceerror"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

func TestAwaitNamespace_RetriesUntilCreated(t *testing.T) {
	t.Parallel()
	other := errors.New("no such search attribute")
	for name, row := range map[string]struct {
		failures int
		failWith error // nil means NamespaceNotFound
		finalErr error // returned after the failures
		calls    int
		took     time.Duration
		wantLog  string
		err      string
	}{
		"exists":        {calls: 1},
		"created later": {failures: 3, calls: 4, took: 3 * dialRetryInterval, wantLog: "namespace does not exist yet"},
		"never created": {
			failures: 100, calls: 6, took: 11 * time.Second, wantLog: "namespace=crawl",
			err: `temporal.namespace: "crawl" does not exist after waiting 11s`,
		},
		"one timeout": {
			failures: 1, failWith: serviceerror.NewDeadlineExceeded("busy"), calls: 2, took: dialRetryInterval,
			wantLog: "request timed out",
		},
		"other error": {finalErr: other, calls: 1, err: other.Error()},
		"created later, then other error": {
			failures: 1, finalErr: other, calls: 2, took: dialRetryInterval, wantLog: "waitingFor=11s", err: other.Error(),
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				out, calls, start := new(output.Log), 0, time.Now()
				err := awaitNamespace(t.Context(), "crawl", 11*time.Second, slog.New(slog.NewTextHandler(out, nil)),
					func(context.Context) error {
						if calls++; calls <= row.failures {
							return cmp.Or(row.failWith, error(serviceerror.NewNamespaceNotFound("crawl")))
						}
						return row.finalErr
					})
				if row.err == "" {
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, row.err)
				}
				require.Equal(t, row.calls, calls)
				require.Equal(t, row.took, time.Since(start))
				require.Equal(t, min(1, row.failures), strings.Count(out.String(), "\n"), "must be logged once")
				require.Contains(t, out.String(), row.wantLog)
			})
		})
	}
}
