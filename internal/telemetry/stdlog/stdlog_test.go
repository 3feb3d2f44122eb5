package stdlog_test

import (
	"log"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/telemetry/stdlog"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// The tests of the worker and the local provider provoke net/http's own message.
func TestSetOutput_KeepsOtherMessages(t *testing.T) {
	defer log.SetOutput(log.Writer())
	out := new(output.Log)
	stdlog.SetOutput(out)
	log.Printf("cannot open %q", "a file")
	require.Contains(t, out.String(), "cannot open \"a file\"\n")
}
