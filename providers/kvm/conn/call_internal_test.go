package conn

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAbandon_ReturnsFinishedResult(t *testing.T) {
	t.Parallel()
	h := New(Config{})
	c := &call{link: &link{calls: 1}, result: make(chan outcome, 1), done: make(chan struct{})}
	c.result <- outcome{err: io.EOF}
	o, returned := h.abandon(c)
	require.True(t, returned)
	require.Equal(t, io.EOF, o.err)
	h.markReturned(c)
	require.Zero(t, h.abandoned)
	require.Equal(t, 1, c.link.calls)
}

func TestLimitedBuffer_Truncates(t *testing.T) {
	t.Parallel()
	b := &limitedBuffer{}
	for range 3 {
		n, err := io.WriteString(b, strings.Repeat("x", 200))
		require.NoError(t, err)
		require.Equal(t, 200, n)
	}
	require.Equal(t, strings.Repeat("x", maxStderr), b.String())
}
