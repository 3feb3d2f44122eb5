package runner

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/run/clientenv"
	"github.com/egressfleet/egressfleet/starter/internal/run/process"
	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

func noProxyOf(t *testing.T, text string) clientenv.NoProxy {
	t.Helper()
	list, err := clientenv.ParseNoProxy(text)
	require.NoError(t, err)
	return list
}

func TestPlanDirectWatch_WatchesWhereItIsCertainAndSaysWhereItIsNot(t *testing.T) {
	t.Parallel()
	both := []uint16{80, 443}
	inherit := func(text string) clientenv.NoProxy { return clientenv.Inherited(func(string) string { return text }) }
	for name, row := range map[string]struct {
		directFacts
		wantPorts  []uint16
		wantNotice string
	}{
		"the default":    {directFacts{noProxy: noProxyOf(t, clientenv.DefaultNoProxy)}, both, "^$"},
		"addresses":      {directFacts{noProxy: noProxyOf(t, "192.0.2.1,10.0.0.0/8")}, both, "^$"},
		"another port":   {directFacts{noProxy: noProxyOf(t, "store.example:9200")}, both, "^$"},
		"an inherited *": {directFacts{inherited: inherit("*")}, both, "^$"},
		"a host": {
			directFacts{noProxy: noProxyOf(t, "store.example")}, nil, "port 80 or 443, .* store.example of --no-proxy",
		},
		"a host's port": {
			directFacts{noProxy: noProxyOf(t, "store.example:443")}, []uint16{80}, "on port 443, ",
		},
		"an inherited domain": {
			directFacts{inherited: inherit(".corp.example")}, nil, "corp.example of the inherited no_proxy",
		},
		"another system": {directFacts{samplerErr: errors.New("it is macOS")}, nil, "cannot tell .* because it is macOS"},
		"a container":    {directFacts{program: "docker", isRoot: true}, both, "because docker hides"},
		"sudo":           {directFacts{program: "sudo"}, both, "because sudo hides"},
		"sudo by root":   {directFacts{program: "sudo", isRoot: true}, both, "^$"},
	} {
		w := planDirectWatch(row.directFacts)
		require.Equal(t, row.wantPorts, w.ports, name)
		require.Regexp(t, row.wantNotice, w.notice, name)
	}
}

func TestPlanDirectWatch_ExemptsTheAddressesOfBothLists(t *testing.T) {
	t.Parallel()
	w := planDirectWatch(directFacts{noProxy: noProxyOf(t, "192.0.2.1"), inherited: noProxyOf(t, "192.0.2.2")})
	for address, want := range map[string]bool{"192.0.2.1:443": true, "192.0.2.2:443": true, "192.0.2.3:443": false} {
		require.Equal(t, want, w.ownServices.HasAddress(netip.MustParseAddrPort(address)), address)
	}
}

func TestAwait_FailsACommandThatHasEndedBeforeItCouldBeStopped(t *testing.T) {
	t.Parallel()
	s := startScript(t, "exec sh crawler.sh")
	s.letFinish()
	c := process.Connection{Program: "node", Address: netip.MustParseAddrPort("203.0.113.10:443")}
	findLate := func(ctx context.Context, _ *process.Family) (process.Connection, bool) {
		<-ctx.Done()
		return c, true
	}

	r := &run{signals: s.signals}
	a := &attachment{exits: new(exitWatch), ledger: runsummary.NewLedger()}
	err := r.await(t.Context(), s.execution, a, nil, findLate)
	require.ErrorContains(t, err, "node has connected directly")
	require.Equal(t, ExitFailure, outcome{ending: r.ending, runErr: err}.exitCode())
	require.Zero(t, *r.ending.commandCode)
	require.Empty(t, r.ending.cutShortBy())
	require.Equal(t, []process.Connection{c}, r.summary.Direct)
}

func TestDirectError_NamesTheProgramItsLineAndTheFlag(t *testing.T) {
	t.Parallel()
	c := process.Connection{
		Program: "crawl\n (python3.11)", Executable: "python3.11", Address: netip.MustParseAddrPort("[2001:db8::1]:443"),
	}
	err := directError(c, noProxyOf(t, "localhost"))
	require.Regexp(t, `^crawl.*\(python3.11\) has connected directly to \[2001:db8::1\]:443`, err.Error())
	require.ErrorContains(t, err, "aiohttp.ClientSession(trust_env=True)")
	require.ErrorContains(t, err, "--no-proxy localhost,2001:db8::1")
}
