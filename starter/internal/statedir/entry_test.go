package statedir

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
)

func TestDecodeEntry_KnowsEveryType(t *testing.T) {
	t.Parallel()
	for _, factory := range all.Factories() {
		for _, block := range []string{"{}", "null"} {
			require.NoError(t, checkEntry(registry.Entry{Type: factory.Type(), Block: []byte(block)}), factory.Type())
		}
	}
}

func TestLocation_ChangesOnlyWithWhatIsListed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		typ, a, b string
		same      bool
	}{
		{"gcp", "{project: a, zones: [x], credentialsFile: old}", "{Project: a, zones: [y], credentialsFile: new}", true},
		{"gcp", "{project: a}", "{project: b}", false},
		{"aws", "{regions: [a, b], spot: true}", "{regions: [b, a]}", true},
		{"aws", "{regions: [a, b]}", "{regions: [a]}", false},
		{"aws", "{profile: a}", "{profile: b}", false},
		{"digitalocean", "{credentialsFile: a, regions: [x]}", "{credentialsFile: /fleet/a, regions: [y]}", true},
		{"digitalocean", "{credentialsFile: a}", "{credentialsFile: b}", false},
		{"hetzner", "{credentialsFile: a}", "{credentialsFile: b}", false},
		{"kvm", "{hosts: [{address: a, keyFile: old}]}", "{hosts: [{address: a, keyFile: new}]}", true},
		{"kvm", "{hosts: [{address: a}]}", "{hosts: [{address: b}]}", false},
		{"kubernetes", "{context: a}", "{context: b}", false},
		{"kubernetes", "{namespace: a, machineTypes: {m: {namespace: b}}}", "{namespace: a}", false},
		{"local", "{dir: a}", "{dir: /fleet/a}", true},
		{"local", "{dir: a}", "{dir: b}", false},
	} {
		a := Location(registry.Entry{Type: c.typ, Block: []byte(c.a)}, "/fleet")
		b := Location(registry.Entry{Type: c.typ, Block: []byte(c.b)}, "/fleet")
		require.Equal(t, c.same, a == b, "%s and %s", a, b)
	}
}
