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
	s := &suite{database: &database{Program: alive()}}
	for n := range replicas {
		s.servers[n], s.workers[n], s.apis[n] = alive(), alive(), alive()
	}
	require.NoError(t, s.alive())
	for name, slot := range map[string]**program.Program{
		"database": &s.database.Program, "server": &s.servers[1], "worker": &s.workers[0], "api": &s.apis[1],
	} {
		old, exited := *slot, started("/bin/false")
		require.Eventually(t, func() bool { return exited.Alive() != nil }, time.Minute, time.Millisecond)
		*slot = exited
		require.ErrorIs(t, s.alive(), program.ErrExited, name)
		*slot = old
	}
}
