package providerkit_test

import (
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

func TestLimitResponses_FailsBeyondTheLimitAfterDecompression(t *testing.T) {
	t.Parallel()
	const size = 1 << 20
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		zipped := gzip.NewWriter(w)
		_, _ = zipped.Write(make([]byte, size))
		_ = zipped.Close()
	}))
	defer server.Close()
	read := func(limit int64) ([]byte, error) {
		client := http.Client{Transport: providerkit.LimitResponses(server.Client().Transport, limit)}
		response, err := client.Get(server.URL)
		require.NoError(t, err)
		defer response.Body.Close()
		return io.ReadAll(response.Body)
	}

	body, err := read(size)
	require.NoError(t, err)
	require.Len(t, body, size)
	_, err = read(size - 1)
	require.ErrorContains(t, err, "larger than the limit")
}

func TestPaging_EndsAtItsLimits(t *testing.T) {
	t.Parallel()
	var paging providerkit.Paging
	for page := 2; page <= 2000; page++ {
		require.NoError(t, paging.Continue(strconv.Itoa(page), 100_000))
	}
	require.ErrorIs(t, paging.Continue("7", 0), providerkit.ErrRepeatedPage)
	require.ErrorContains(t, paging.Continue("2001", 0), "more than 2000 pages")
	require.ErrorContains(t, new(providerkit.Paging).Continue("2", 100_001), "more than 100000 entries")
}
