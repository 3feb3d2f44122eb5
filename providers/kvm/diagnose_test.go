package kvm

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/kvm/conn"
)

// problems returns the findings that are not OK, one on a line.
func problems(t *testing.T, p *Provider, placement providers.Placement, instances int) (text string) {
	t.Helper()
	for _, f := range p.Diagnose(t.Context(), providers.Plan{Placement: placement, Instances: instances}) {
		if f.Result != providers.FindingOK {
			require.NotEmpty(t, f.Fix, f.Subject)
			text += fmt.Sprintf("%s %s: %s. %s\n", f.Result, f.Subject, f.Message, f.Fix)
		}
	}
	return text
}

func TestDiagnose_NamesWhatIsNotConfigured(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "old")
	f.cfg.Hosts[1].Retired = true
	p := f.open(t)
	in := func(zone string) providers.Placement {
		return providers.Placement{MachineType: smallMachine, Image: debian, Zone: zone}
	}
	require.Empty(t, problems(t, p, in(""), 1))
	for want, placement := range map[string]providers.Placement{
		`^failed machine type: "huge" .* one of small,`: {MachineType: "huge", Image: debian},
		`^failed image: "" .* one of debian,`:           {MachineType: smallMachine},
		`^failed placement: placement.zone: "b" is not`: in("b"),
		`^failed placement: every host .* is retired`:   in("old"),
	} {
		assert.Regexp(t, want, problems(t, p, placement, 1))
	}
}

func TestDiagnose_AddsUpTheRoomOnActiveHosts(t *testing.T) {
	t.Parallel()
	f := newFixture("a", "b", "old")
	f.cfg.Hosts[2].Retired = true
	p, req := f.open(t), request("one")
	req.Placement.Zone = "a"
	_, err := p.Create(t.Context(), req)
	require.NoError(t, err)
	f.hosts["a"].memoryFree = defaultMemoryReserve + 511*mib
	f.hosts["b"].memoryFree = defaultMemoryReserve + 3*512*mib - 2*mib
	anywhere := request("two").Placement
	f.intercept(func(rpc, _ string) error {
		assert.Regexp(t, "Get|List|Lookup|InterfaceAddresses", rpc, "only reads")
		return nil
	})

	require.Empty(t, problems(t, p, anywhere, 3))
	require.Regexp(t, "^failed capacity: .* room for 3,", problems(t, p, anywhere, 4))
	require.Regexp(t, "^failed capacity: .* room for 1,", problems(t, p, req.Placement, 2))

	restore := f.hosts["a"].fail(conn.StageDial, conn.Unreachable)
	require.Empty(t, problems(t, p, anywhere, 2))
	require.Regexp(t, "^unknown capacity: .*not counted: host a", problems(t, p, anywhere, 3))
	restore()
	f.hosts["b"].poolFree = 0
	require.Regexp(t, "^failed capacity: .* room for 1,", problems(t, p, anywhere, 2))
}
