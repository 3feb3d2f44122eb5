package server_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDocs_ServeOpenAPIFile(t *testing.T) {
	t.Parallel()
	want, err := os.ReadFile(contract)
	require.NoError(t, err)
	resp := newFixture().do(t, "GET", "/openapi.yaml", "")
	require.Equal(t, "application/yaml", resp.Header().Get("Content-Type"))
	require.Equal(t, string(want), resp.Body.String())
}

func TestDocs_CoverEveryOperation(t *testing.T) {
	t.Parallel()
	resp := newFixture().do(t, "GET", "/docs", "")
	require.Equal(t, 200, resp.Code, resp.Body)
	require.Equal(t, "text/html; charset=UTF-8", resp.Header().Get("Content-Type"))
	page := resp.Body.String()
	for path, item := range loadContract(t).Paths.Map() {
		for method, operation := range item.Operations() {
			require.Contains(t, page, `<article id="`+operation.OperationID+`"`)
			require.Contains(t, page, `<b class="`+method+`">`+method+`</b> `+path)
		}
	}
	for name := range loadContract(t).Components.Schemas {
		require.Contains(t, page, `id="schema-`+name+`"`)
	}
	require.Contains(t, page, "<code>If-Match</code>")
	require.NotContains(t, page, "`")
	require.Contains(t, page, "do not time out.</li><li>HEAD is")
}
