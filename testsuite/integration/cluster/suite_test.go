//go:build linux

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/program"
)

func TestAlive_ReportsEachExitedProcess(t *testing.T) {
	t.Parallel()
	started := func(argv ...string) *program.Program {
		p := program.New(t.TempDir(), "program", argv...)
		require.NoError(t, p.Start())
		t.Cleanup(func() { _ = p.Kill() })
		return p
	}
	alive := func() *program.Program { return started("/bin/sleep", "60") }
	w := &suite{database: &database{Program: alive()}}
	for n := range replicas {
		w.servers[n], w.workers[n], w.apis[n] = alive(), alive(), alive()
	}
	require.NoError(t, w.alive())
	for name, slot := range map[string]**program.Program{
		"database": &w.database.Program, "server": &w.servers[1], "worker": &w.workers[0], "api": &w.apis[1],
	} {
		old, exited := *slot, started("/bin/false")
		require.Eventually(t, func() bool { return exited.Alive() != nil }, time.Minute, time.Millisecond)
		*slot = exited
		require.ErrorIs(t, w.alive(), program.ErrEnded, name)
		*slot = old
	}
}
