package toy

import (
	gobuild "go/build"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/providers/shared/sourceranges"
)

// A provider in another module cannot import them either.
func TestToy_ImportsNoInternalPackage(t *testing.T) {
	t.Parallel()
	pkg, err := gobuild.ImportDir(".", 0)
	require.NoError(t, err)
	require.NotEmpty(t, pkg.Imports)
	for _, imported := range pkg.Imports {
		require.NotContains(t, imported, "/internal/")
	}
}

func TestDiagnose_NamesTheFixForAMissingDirectory(t *testing.T) {
	t.Parallel()
	p := build(t, t.TempDir())
	plan := providers.Plan{Port: 3128, Instances: 1}
	require.Equal(t, providers.FindingOK, p.Diagnose(t.Context(), plan)[0].Result)

	mount := unmount(t, p)
	defer mount()
	finding := p.Diagnose(t.Context(), plan)[0]
	require.Equal(t, providers.FindingFailed, finding.Result)
	require.Contains(t, finding.Fix, "create the directory")
}

func TestQuotes_ReachTheEstimate(t *testing.T) {
	t.Parallel()
	table, err := price.Of(t.Context(), build(t, t.TempDir()))
	require.NoError(t, err)
	require.Contains(t, price.Describe(table, "", 3),
		"3.00 USD a month for 3 instances with their addresses; traffic: unknown")
}

func TestFirewall_FollowsTheLearnedAddress(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	firewall := filepath.Join(dir, installation+firewallSuffix)
	p, err := New(t.Context(), "here", installation, Config{Dir: dir, SourceRange: "auto"})
	require.NoError(t, err)
	request := providers.CreateRequest{Name: "a", UID: "u", Installation: installation}

	_, err = p.Create(t.Context(), request)
	require.ErrorIs(t, err, providers.ErrSourceRangesUnknown)
	require.Equal(t, providers.ErrTransient, providers.ClassOf(err))

	sourceranges.Of(p).Learn(netip.MustParseAddr("203.0.113.1"))
	require.NoError(t, p.SyncFirewall(t.Context()))
	require.NoFileExists(t, firewall, "only Create makes a firewall")
	_, err = p.Create(t.Context(), request)
	require.NoError(t, err)

	sourceranges.Of(p).Learn(netip.MustParseAddr("203.0.113.2"))
	require.NoError(t, p.SyncFirewall(t.Context()))
	text, err := os.ReadFile(firewall)
	require.NoError(t, err)
	require.Equal(t, "[203.0.113.2/32]", string(text))

	inventory, err := p.Inventory(t.Context())
	require.NoError(t, err)
	require.Len(t, inventory.Instances, 1)
	require.Empty(t, inventory.Omitted, "the firewall is not an unreadable instance")
}

func TestNew_RejectsSourceRangeWithHostBits(t *testing.T) {
	t.Parallel()
	_, err := New(t.Context(), "here", installation, Config{Dir: t.TempDir(), SourceRange: "203.0.113.7/24"})
	require.ErrorContains(t, err, `sourceRange: "203.0.113.7/24" is not a CIDR`)
}
