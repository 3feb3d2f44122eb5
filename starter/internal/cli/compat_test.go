package cli

import (
	"fmt"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/compat"
)

func TestCompat_CommandLine(t *testing.T) {
	t.Parallel()
	root := NewCommand(Streams{}, Deps{})
	names := compat.CommandNames(root)
	for name, code := range map[string]int{
		"ok": exitOK, "failure": exitFailure, "usage": exitUsage, "not found": exitNotFound, "conflict": exitConflict,
		"unavailable": exitUnavailable, "timeout": exitTimeout, "interrupted": exitInterrupted,
	} {
		names = append(names, fmt.Sprintf("exit %d: %s", code, name))
	}
	compat.CheckNames(t, "egressfleet", names)
}
