package problems

import (
	"net"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/supervision"
)

func TestMayHaveSecondCopy_IsFalseOnlyIfTheSupervisorSaysSo(t *testing.T) {
	t.Chdir(t.TempDir())
	require.False(t, NewList("").MayHaveSecondCopy(t.Context(), "gcp"), "only a folder has copies")
	list := NewList("problems.sock")
	require.True(t, list.MayHaveSecondCopy(t.Context(), "gcp"), "nothing listens")

	l, err := net.Listen("unix", "problems.sock")
	require.NoError(t, err)
	defer l.Close()
	given := func(findings supervision.Findings) bool {
		go func() {
			if conn, err := l.Accept(); err == nil {
				supervision.AnswerProblems(conn, findings)
			}
		}()
		return list.MayHaveSecondCopy(t.Context(), "gcp")
	}
	require.False(t, given(supervision.Findings{Spared: []string{"aws"}}))
	require.True(t, given(supervision.Findings{Spared: []string{"gcp"}}))
	require.True(t, given(supervision.Findings{Problems: []v1.FleetProblem{{Kind: v1.ProblemSecondCopy}}}))
}

func TestCollect_ReportsALackOfDescriptorsWhileItLasts(t *testing.T) {
	list := NewList("")
	var limit syscall.Rlimit
	require.NoError(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit))

	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: 0, Max: limit.Max}))
	meanwhile := list.Collect(t.Context())
	require.NoError(t, syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit))

	require.Len(t, meanwhile.Problems, 1)
	require.Equal(t, v1.ProblemTooManyOpenFiles, meanwhile.Problems[0].Kind)
	require.Empty(t, list.Collect(t.Context()).Problems)
}
