package audit_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/backend/audit"
)

func TestAuditor_ProblemsLastAsLongAsTheInstances(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		w.instance("x")
		a := audit.New(audit.Options{
			List:     w.list,
			Connect:  func(_ context.Context, use func(audit.Database) error) error { return use(w) },
			Interval: func() time.Duration { return interval },
			Logf:     t.Logf,
		})
		a.Start(t.Context(), w.list(t.Context(), false))
		go a.Run(t.Context())
		w.after(time.Hour)
		problems := a.Problems()
		require.Len(t, problems, 1)
		require.Contains(t, problems[0].Cause, "One is x on cloud")
		require.Contains(t, problems[0].Next, `"egressfleet adopt --orphans --yes"`)
		require.Contains(t, problems[0].Next, `stop "egressfleet up" now. Otherwise take them back with "egressfleet`)

		w.resources = nil
		w.after(time.Minute)
		require.Empty(t, a.Problems())
	})
}
