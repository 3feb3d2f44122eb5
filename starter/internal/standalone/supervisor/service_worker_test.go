package supervisor

import (
	"fmt"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// The test binary doubles as a worker that only speaks the protocol of package supervision.
func TestMain(m *testing.M) {
	if os.Getenv(supervision.Variable) != "" {
		os.Exit(runSupervisedWorker())
	}
	os.Exit(m.Run())
}

// editedVariable holds settings that the worker claims to have reloaded.
const editedVariable = "TEST_EDITED_SETTINGS"

// runSupervisedWorker reports its instructions in a notice, and stays after a hand-over, as one with clients does.
func runSupervisedWorker() int {
	s, err := supervision.Inherit()
	if err != nil {
		fmt.Println(err)
		return 1
	}
	notice := fmt.Sprintf("settings=%s standby=%t awaitList=%t", s.Start.Settings, s.Start.Standby, s.Start.AwaitList)
	s.Send(supervision.Message{Kind: supervision.Notice, Text: notice})
	if edited := os.Getenv(editedVariable); edited != "" {
		s.Send(supervision.Message{Kind: supervision.Edited, Settings: []byte(edited)})
	}
	for _, kind := range []supervision.Kind{supervision.Listed, supervision.Prepared, supervision.Ready} {
		s.Send(supervision.Message{Kind: kind})
	}
	for m, ok := s.Receive(); ok; m, ok = s.Receive() {
		if m.Kind == supervision.HandOver {
			s.Send(supervision.Message{Kind: supervision.Released})
		}
	}
	return 0
}

// restartedWorker returns a service that was started with the settings "first", and restarted with "second".
func restartedWorker(t *testing.T) (_ *workerService, old *workerProcess, out *output.Log) {
	t.Helper()
	state, err := statedir.OpenDev(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(func() { state.Close() })
	require.NoError(t, os.MkdirAll(state.Path(statedir.LogDir), statedir.DirMode))
	out = new(output.Log)
	withSettings := func(text string) Config {
		return Config{Worker: Worker{Program: os.Args[0], Settings: []byte(text)}}
	}
	logf := func(format string, args ...any) { fmt.Fprintf(out, format+"\n", args...) }
	s := &workerService{state: state, logf: logf, config: withSettings("first")}
	require.NoError(t, s.startFirst(t.Context()))
	old = s.current
	t.Cleanup(old.Kill)
	t.Cleanup(s.Kill)
	require.NoError(t, s.replace(t.Context(), withSettings("second"), nil, func(string) {}))
	return s, old, out
}

func TestWorkerService_MakesASuccessorWaitForTheList(t *testing.T) {
	t.Parallel()
	_, _, out := restartedWorker(t)
	require.Contains(t, out.String(), "settings=second standby=true awaitList=true")
}

func TestWorkerService_LetsAReplacedWorkerFinish(t *testing.T) {
	t.Parallel()
	s, old, _ := restartedWorker(t)
	require.False(t, old.Exited())
	require.Equal(t, []*workerProcess{old}, s.replaced, "up must stop it at the end of the run")
}

func TestWorkerService_KeepsTheSettingsOfARestartAfterACrash(t *testing.T) {
	t.Parallel()
	s, _, out := restartedWorker(t)
	s.Kill()
	require.NoError(t, s.Start(t.Context()))
	require.NoError(t, s.current.await(t.Context(), s.current.ready))
	require.Contains(t, out.String(), "settings=second standby=false")
}
