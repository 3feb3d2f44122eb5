package resource

import (
	"errors"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/sdk/testsuite"
	"go.temporal.io/sdk/workflow"
)

type increment struct{ IfGeneration int64 }

func (in increment) Check(_ string, generation int64) error {
	if in.IfGeneration != generation {
		return errors.New("another generation")
	}
	return nil
}

// counter is a workflow whose update increments its generation.
type counter struct {
	Generation int64
	Applied    []string
}

func runCounter(ctx workflow.Context, c counter) (counter, error) {
	err := Register(ctx, Owner[int64]{
		Generation: &c.Generation, Applied: &c.Applied,
		AfterApply: func(workflow.Context) {}, Result: func() int64 { return c.Generation },
	}, Update[increment]{
		Name:     "increment",
		Validate: func(increment) error { return nil },
		Apply:    func(workflow.Context, increment) { c.Generation++ },
	})
	err = errors.Join(err, workflow.Sleep(ctx, time.Hour))
	return c, err
}

// send runs one run of the workflow, in which update i has the ID i and expects generation i.
func send(t *testing.T, c counter, from, to int) counter {
	t.Helper()
	env := new(testsuite.WorkflowTestSuite).NewTestWorkflowEnvironment()
	for i := from; i < to; i++ {
		env.RegisterDelayedCallback(func() {
			env.UpdateWorkflowNoRejection("increment", strconv.Itoa(i), t, increment{int64(i)})
		}, time.Duration(i+1)*time.Second)
	}
	env.ExecuteWorkflow(runCounter, c)
	require.NoError(t, env.GetWorkflowResult(&c))
	return c
}

func TestRegister_RemembersTheLatestUpdatesAcrossRuns(t *testing.T) {
	t.Parallel()
	const sent = maxApplied + 10
	first := send(t, counter{}, 0, sent)
	require.EqualValues(t, sent, first.Generation)
	require.Len(t, first.Applied, maxApplied)
	require.Equal(t, first, send(t, first, sent-maxApplied, sent))
}
