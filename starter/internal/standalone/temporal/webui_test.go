package temporal

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Nothing checks the Host on this address, so a web page must be unable to connect to it.
func TestBackend_ChoosesALoopbackPortThatBrowsersRefuse(t *testing.T) {
	t.Parallel()
	address, err := new(WebUI).Choose(t.Context())
	require.NoError(t, err)
	require.True(t, address.Addr().IsLoopback(), address)
	badPorts := []uint16{2049, 3659, 4045, 6000, 6665, 6666, 6667, 6668, 6669, 6697} // Fetch standard, section 2.9
	require.Contains(t, badPorts, address.Port())
}
