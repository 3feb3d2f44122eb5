package watch

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.temporal.io/api/common/v1"
	"go.temporal.io/sdk/converter"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleeterr"
)

func pageNames(t *testing.T, c *Cache, size int, pages [][]byte) (names [][]string) {
	t.Helper()
	for _, token := range pages {
		proxies, err := c.Page(t.Context(), size, token)
		require.NoError(t, err)
		var page []string
		for _, p := range proxies {
			page = append(page, p.Metadata.Name)
		}
		names = append(names, page)
	}
	return names
}

func TestPages_CoverEachServingProxyOnce(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c", "d", "e")
	v.records[1].phase, v.records[1].changed = v1.PhaseDeleting, v.now
	v.advance(time.Second)
	for size, want := range map[int][][]string{
		1: {{"a"}, {"c"}, {"d"}, {"e"}}, 3: {{"a", "c", "d"}, {"e"}}, 2: {{"a", "c"}, {"d", "e"}}, 4: {{"a", "c", "d", "e"}},
	} {
		pages, err := c.Pages(t.Context(), size)
		require.NoError(t, err)
		require.Equal(t, want, pageNames(t, c, size, pages), size)
	}
	require.Zero(t, v.scanQueries(), "pages come from the cache")

	pages, err := c.Pages(t.Context(), 2)
	require.NoError(t, err)
	v.advance(closeInterval)
	v.start("bb", "run-bb")
	v.start("f", "run-f")
	v.closeRun(v.records[2], terminated)
	require.Equal(t, [][]string{{"a", "bb"}, {"d", "e", "f"}}, pageNames(t, c, 2, pages), "new proxies are included")
}

func TestPages_EmptyFleetAndErrors(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t)
	pages, err := c.Pages(t.Context(), 2)
	require.NoError(t, err)
	require.Empty(t, pages)
	v.failure = errors.New("unreachable")
	_, err = c.Pages(t.Context(), 2)
	require.ErrorContains(t, err, "unreachable")
	_, err = c.Page(t.Context(), 2, nameRange{From: "a"}.encode())
	require.ErrorContains(t, err, "unreachable")
}

// partlyKeylessConverter has no key for payloads that contain text.
type partlyKeylessConverter struct {
	converter.DataConverter
	text string
}

func (s partlyKeylessConverter) FromPayload(p *common.Payload, to any) error {
	if strings.Contains(string(p.GetData()), s.text) {
		return keylessConverter{}.FromPayload(p, to)
	}
	return s.DataConverter.FromPayload(p, to)
}

func TestPages_SkipMemoWithoutKey(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c")
	c.reader.Converter = partlyKeylessConverter{c.reader.Converter, `"name":"c"`}
	v.change(v.records[2], "10.0.0.2")
	slices.Reverse(v.records)
	v.advance(time.Second)
	_, err := c.Follow(t.Context())
	require.Error(t, err)
	pages, err := c.Pages(t.Context(), 1)
	require.NoError(t, err)
	require.Equal(t, [][]string{{"a"}, {"b"}}, pageNames(t, c, 1, pages))
}

func TestPages_IncludeBlockedProxiesThatServe(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b", "c")
	v.records[1].phase, v.records[1].changed = v1.PhaseBlocked, v.now
	v.records[2].phase, v.records[2].changed, v.records[2].ip = v1.PhaseBlocked, v.now, ""
	v.advance(time.Second)
	pages, err := c.Pages(t.Context(), 5)
	require.NoError(t, err)
	require.Equal(t, [][]string{{"a", "b"}}, pageNames(t, c, 5, pages))
}

func TestPages_DoNotListFleetWhileThrottled(t *testing.T) {
	t.Parallel()
	v, c := newTestCache(t, "a", "b")
	v.failure = errThrottled
	_, err := c.Pages(t.Context(), 1)
	require.ErrorIs(t, err, fleeterr.ErrUnavailable)
	require.Len(t, v.queries, 1)
}
