package digitalocean_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

func TestList_FailsIfAPageRepeats(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.answer("/v2/droplets", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"droplets": [{"id": 1}], "meta": {"total": 2},
			"links": {"pages": {"next": "%s/v2/droplets?page=2"}}}`, f.URL)
	})
	_, err := f.p.ListByTag(t.Context())
	require.ErrorContains(t, err, "repeats a page")
	require.ErrorIs(t, err, providers.ErrTransient)
}
