package gatewayenv

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestVerify_DistinguishesCorruptionFromVisibleFailure(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		body      string
		end, want error
	}{
		{"page", io.EOF, nil},
		{"pa", io.ErrUnexpectedEOF, io.ErrUnexpectedEOF},
		{"pa", io.EOF, errCorrupt},
		{"px", io.ErrUnexpectedEOF, errCorrupt},
		{"pages", io.EOF, errCorrupt},
	} {
		body := io.MultiReader(strings.NewReader(c.body), iotest.ErrReader(c.end))
		require.ErrorIs(t, verify(body, []byte("page")), c.want, "%+v", c)
	}
}

func TestSite_RecordsDirectConnection(t *testing.T) {
	t.Parallel()
	s, err := startSite(t.Context())
	require.NoError(t, err)
	p := planOf(0)
	for p.protocol != plainPOST || p.slow {
		p = planOf(p.id + 1)
	}
	requests := []request{client{gateway: s.address}.send(t.Context(), p, s.address)}
	require.NoError(t, requests[0].err)
	require.Len(t, s.annotate(requests), 1)
	require.Equal(t, visit{exitIP: "127.0.0.1", deliveries: 1}, requests[0].visit)
}
