package kubernetes_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
)

func TestID_RejectsMalformed(t *testing.T) {
	t.Parallel()
	p := offlineProvider(t)
	for _, id := range []string{
		"", "/", "egress", "egress/", "/x", "egress/x/y", "egress//x", "Egress/x", "egress/X", "egress/x ", "egress/a.b",
		"../x", "egress/..", "egress/x\n", "egress/-x", "egress/" + strings.Repeat("x", 64), strings.Repeat("x", 64) + "/x",
	} {
		_, err := p.Get(t.Context(), id)
		require.ErrorIs(t, err, providers.ErrPermanent, "%q", id)
		require.ErrorContains(t, err, "<namespace>/<name>")
		require.ErrorIs(t, p.Delete(t.Context(), id), providers.ErrPermanent, "%q", id)
	}
}
