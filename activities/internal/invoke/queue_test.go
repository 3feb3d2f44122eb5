package invoke

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/activity"
	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/workflow"

	"github.com/egressfleet/egressfleet/activities/providererr"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/cloudapi"
)

func TestProvider_RetryWindowStartsWhenCallLeavesQueue(t *testing.T) {
	t.Parallel()
	queued := providers.Wrap(providers.ErrQuotaExceeded, providers.OpCreate, "p", "", cloudapi.Queued())
	lost := providers.Wrap(providers.ErrTransient, providers.OpCreate, "p", "", errors.New("EOF"))
	for name, c := range map[string]struct {
		results  []error // of each attempt, which takes two fifths of the window
		attempts int
		succeeds bool
	}{
		"queued":              {[]error{queued, queued, queued, nil}, 4, true},
		"queued, then failed": {[]error{queued, queued, queued, lost, lost, nil}, 6, true},
		"keeps failing":       {[]error{queued, lost, lost, lost, nil}, 4, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				attempts := 0
				lookup := func(string) (providers.Provider, func(), bool) { return nil, func() {}, true }
				env := new(testsuite.WorkflowTestSuite).NewTestWorkflowEnvironment().SetTestTimeout(time.Hour)
				env.RegisterActivityWithOptions(func(ctx context.Context) (int, error) {
					return Provider(ctx, lookup, "p", func(context.Context, providers.Provider) (int, error) {
						<-time.After(providererr.RetryWindow * 2 / 5)
						attempts++
						return 0, c.results[attempts-1]
					})
				}, activity.RegisterOptions{Name: "create"})
				env.ExecuteWorkflow(func(ctx workflow.Context) error {
					return workflow.ExecuteActivity(workflow.WithActivityOptions(ctx, workflow.ActivityOptions{
						StartToCloseTimeout: time.Hour, HeartbeatTimeout: HeartbeatTimeout, RetryPolicy: &temporal.RetryPolicy{},
					}), "create").Get(ctx, nil)
				})
				require.Equal(t, c.succeeds, env.GetWorkflowError() == nil, env.GetWorkflowError())
				require.Equal(t, c.attempts, attempts)
			})
		})
	}
}
