package process

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestParseStat_TakesAnyName(t *testing.T) {
	t.Parallel()
	p, ok := parseStat(7, "7 (a) Z (b) S 6 5 4 0 -1 0 0 0 0 0 0 0 0 0 20 0 1 0 999 0 0 0 0 0 0 0 0 0 0 6 0 0\n")
	require.True(t, ok)
	require.Equal(t, Process{ID: ID{7, 999}, Parent: 6, Group: 5, Session: 4, Name: "a) Z (b", ignored: 6}, p)
	require.True(t, p.Ignores(syscall.SIGINT))
	require.False(t, p.Ignores(syscall.SIGHUP))
	_, ok = parseStat(7, "7 (a) S 6")
	require.False(t, ok)
}
