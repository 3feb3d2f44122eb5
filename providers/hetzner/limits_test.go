package hetzner_test

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestList_FailsIfThePagesHaveNoEnd(t *testing.T) {
	t.Parallel()
	for want, pagination := range map[string]string{
		"repeats a page":       `{"page": 1, "next_page": 2}`,
		"more than 2000 pages": `{"page": 1, "next_page": 2, "last_page": 1000000000}`,
	} {
		t.Run(want, func(t *testing.T) {
			f := newFixture(t, hcloudfake.Options{})
			f.answer("/v1/servers", func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				_, _ = fmt.Fprintf(w, `{"servers": [], "meta": {"pagination": %s}}`, pagination)
			})
			_, err := f.p.ListByTag(t.Context())
			require.ErrorContains(t, err, want)
			require.ErrorIs(t, err, providers.ErrTransient)
		})
	}
}
