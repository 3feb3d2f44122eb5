package worker

import (
	"log"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/output"
)

// A test of Main provokes net/http's own message.
func TestSiteDataFilter_KeepsOtherMessages(t *testing.T) {
	out := new(output.Log)
	log.New(siteDataFilter{out}, "", 0).Printf("cannot open %q", "a file")
	require.Contains(t, out.String(), "cannot open \"a file\"\n")
}
