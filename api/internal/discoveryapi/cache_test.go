package discoveryapi

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/discovery"
)

func TestDocumentCache_RendersOnce(t *testing.T) {
	t.Parallel()
	c := new(documentCache)
	var renders atomic.Int64
	get := func(limit int) string {
		document, err := c.wrap(1, queryKey{limit: limit}, func() (discovery.Document, error) {
			renders.Add(1)
			return discovery.Document{Body: []byte(strings.Repeat("x", limit))}, nil
		})()
		require.NoError(t, err)
		return string(document.Body)
	}
	var group sync.WaitGroup
	for range 10 {
		group.Go(func() { get(1); get(2) })
	}
	group.Wait()
	require.EqualValues(t, 2, renders.Load())
	require.Equal(t, []string{"x", "xx"}, []string{get(1), get(2)})
}

func TestDocumentCache_IsBounded(t *testing.T) {
	t.Parallel()
	c := new(documentCache)
	renders := 0
	get := func(limit, size int) {
		document, err := c.wrap(1, queryKey{limit: limit}, func() (discovery.Document, error) {
			renders++
			return discovery.Document{Body: make([]byte, size)}, nil
		})()
		require.NoError(t, err)
		require.Len(t, document.Body, size, "uncached documents are still served")
	}
	for range 2 {
		get(1, maxCacheBytes)
		get(2, 1)
	}
	require.Equal(t, 3, renders, "only the first document fits")
	get(0, 1)
	get(0, 1)
	require.Equal(t, 4, renders, "an unfiltered document is cached anyway")

	c = new(documentCache)
	for limit := range 2 * maxCacheBytes / keyBytes {
		get(limit+1, 0)
	}
	require.Len(t, c.entries, maxCacheBytes/keyBytes, "keys count towards the limit")
}
