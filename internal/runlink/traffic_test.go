package runlink

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/everyfield"
)

// Both the gateway and the run count with Add, so a field that it forgets never reaches the summary.
func TestTraffic_AddKeepsEveryField(t *testing.T) {
	t.Parallel()
	at := time.Now()
	part := everyfield.Set[Traffic](at, nil)
	var sum Traffic
	sum.Add(&part)
	want := everyfield.Set[Traffic](at, nil)
	want.Requests = nil // the run adds these up by itself
	require.Equal(t, want, sum)
}
