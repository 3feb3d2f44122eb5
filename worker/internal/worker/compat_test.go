package worker

import (
	"fmt"
	"testing"

	"github.com/egressfleet/egressfleet/testsuite/compat"
)

func TestCompat_CommandLine(t *testing.T) {
	t.Parallel()
	root := NewCommand(Run)
	names := compat.CommandNames(root)
	for name, code := range map[string]int{"ok": exitOK, "failure": exitFailure, "usage": exitUsage} {
		names = append(names, fmt.Sprintf("exit %d: %s", code, name))
	}
	compat.CheckNames(t, "egressfleet-worker", names)
}

func TestCompat_Metrics(t *testing.T) {
	t.Parallel()
	var names []string
	for _, m := range registered(t).metrics(t) {
		names = append(names, m.name+" "+m.kind)
		for _, label := range m.labels {
			names = append(names, m.name+"{"+label+"}")
		}
	}
	compat.CheckNames(t, "metrics", names)
}
