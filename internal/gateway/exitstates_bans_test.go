package gateway

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/sitestats"
)

func TestExitStates_NameTheBanOfAParentDomain(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, l *lab) {
		l.useSites(`[{match: www.` + site + `, backoff: none}]`) // which makes the host a site of its own
		a := l.upstream("a", working)
		l.start(a)
		l.ban(a, site)
		states := l.Statistics(sitestats.Query{Site: "www." + site}).Sites[0].ExitStates
		require.Len(t, states, 1)
		require.Equal(t, "banned by "+site, states[0].Message)
	})
}
