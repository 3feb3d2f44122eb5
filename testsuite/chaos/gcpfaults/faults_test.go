package gcpfaults

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

func TestInjector_CountsFaults(t *testing.T) {
	t.Parallel()
	inj := newInjector(1)
	require.Len(t, inj.missing(), len(faultKinds()))
	k := faultKinds()[0]
	hits, sample := 0, inj.sampler(k)
	for range 10_000 {
		if sample(gcefake.Call{}) {
			hits++
		}
	}
	require.InDelta(t, 100*k.percent, hits, 80)
	require.Len(t, inj.missing(), len(faultKinds())-1)
	require.Contains(t, inj.String(), k.name)
}
