//go:build tools

package fidelity

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func tinyproxy(t *testing.T) string {
	t.Helper()
	path, err := exec.LookPath("tinyproxy")
	require.NoError(t, err, "on Debian: apt-get install -y --no-install-recommends tinyproxy")
	port := fleettest.Port(t)
	addr := fmt.Sprintf("127.0.0.1:%d", port)
	conf := fmt.Sprintf("Listen 127.0.0.1\nPort %d\nMaxClients 200\nDisableViaHeader Yes\nLogLevel Critical\n", port)
	process := fleettest.Start(t, exec.Command(path, "-d", "-c", writeFile(t, conf)))
	process.WaitUntil(func() bool { return fleettest.Listening(addr) })
	return addr
}

func TestTinyproxy_ConfirmsExpectations(t *testing.T) {
	t.Parallel()
	proxy{addr: tinyproxy(t), reference: true}.runAll(t)
}

func TestGateway_IsFaithfulInFrontOfTinyproxy(t *testing.T) {
	t.Parallel()
	proxy{addr: gatewayTo(t, tinyproxy(t))}.run(t, requests(), responses(), streams(), cutOffs())
}
