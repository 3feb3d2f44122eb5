package control_test

import (
	"context"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/control"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
)

func TestServeProblems_AnswersAgainAfterItsSocketIsRemoved(t *testing.T) {
	t.Chdir(t.TempDir())
	require.NoError(t, os.Mkdir(folder.StateDir, 0o700))
	want := supervision.Findings{Problems: []v1.FleetProblem{{Kind: v1.ProblemStorage}}, Spared: []string{"gcp"}}
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() { control.ServeProblems(t.Context(), func(context.Context) supervision.Findings { return want }) })
	answers := func(c *assert.CollectT) {
		got, err := supervision.AskProblems(t.Context(), control.ProblemsSocket)
		require.NoError(c, err)
		require.Equal(c, want, got)
	}

	require.EventuallyWithT(t, answers, 20*time.Second, 10*time.Millisecond)
	require.NoError(t, os.Remove(control.ProblemsSocket))
	require.EventuallyWithT(t, answers, 20*time.Second, 10*time.Millisecond)
}
