//go:build tools

// Package operator acts on each kind of workflow and schedule with Temporal's CLI, and on a proxy with tctl. It also
// runs jobs that hold a Pool, and stalls the workflows. Run it with `.ci/full operator`.
package operator

import (
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func TestMain(m *testing.M) { fleettest.Main(m) }
