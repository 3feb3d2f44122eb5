package runsummary

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/proxyerr"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

func TestOutages_AreAConcernIfAWorkingHostHasLostManyPages(t *testing.T) {
	t.Parallel()
	host := func(served int64, cause proxyerr.Unreached, lost, recovered int64) *runlink.Host {
		loss := runlink.Loss{Cause: runlink.LostToError, Unreached: string(cause), Count: lost, Recovered: recovered}
		return &runlink.Host{Served: served, Losses: []runlink.Loss{loss}}
	}
	withDeadLinks := broadCrawl(100)
	withDeadLinks["dead.example"] = host(0, proxyerr.UnknownName, 36, 0)
	withOnlyRobots := broadCrawl(100)
	withOnlyRobots["dead.example"] = host(1, proxyerr.UnknownName, 36, 0)
	withOnlyRobots["dead.example"].RobotsServed = 1
	for name, row := range map[string]struct {
		hosts hosts
		want  string
	}{
		"a failing name": {
			hosts{"a.example": host(264, proxyerr.UnknownName, 36, 0)},
			"36 of 300 requests were lost while a.example could not be reached (unknown name)",
		},
		"all were tried again": {hosts: hosts{"a.example": host(300, proxyerr.UnknownName, 36, 36)}},
		"a few":                {hosts: hosts{"a.example": host(286, proxyerr.UnknownName, 14, 0)}},
		"a bad certificate":    {hosts: hosts{"a.example": host(264, proxyerr.BadCertificate, 36, 0)}},
		"a forbidden port":     {hosts: hosts{"a.example": host(264, proxyerr.ForbiddenPort, 36, 0)}},
		"only robots.txt":      {hosts: withOnlyRobots},
		"dead links":           {hosts: withDeadLinks},
		"hosts not told apart": {hosts: hosts{runlink.Others: host(264, proxyerr.UnknownName, 36, 0)}},
	} {
		s := crawlOf(t, row.hosts, nil)
		assert.Equal(t, row.want, strings.Join(s.Concerns(true), "\n"), name)
		warning, _, _ := strings.Cut(strings.Join(s.Warnings, "\n"), "; ")
		assert.Equal(t, row.want, warning, name)
	}
}

func TestConcerns_LeaveOutThePagesThatALaterTryHasGot(t *testing.T) {
	t.Parallel()
	traffic := runlink.Traffic{Hosts: hosts{"a.example": {
		Served: 40, Losses: []runlink.Loss{{Cause: runlink.LostWithoutExit, Count: 60}},
	}}}
	require.Len(t, crawlOf(t, traffic.Hosts, nil).Concerns(true), 2)

	traffic.Host("a.example").AddLoss(runlink.Loss{Cause: runlink.LostWithoutExit, Recovered: 60})
	s := crawlOf(t, traffic.Hosts, nil)
	require.Empty(t, s.Concerns(true))
	require.EqualValues(t, 60, s.Lost)
}
