//go:build integration

package hetzner_test

import (
	"os"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/egressfleet/egressfleet/providers/hetzner"
)

// TestRealProject creates one server, which Hetzner bills for an hour.
func TestRealProject(t *testing.T) {
	const variable = "EGRESSFLEET_HETZNER_CREDENTIALS"
	if os.Getenv(variable) == "" {
		t.Skipf("set %s to the absolute path of a file with a Read & Write token; see docs/internals/real-accounts.md",
			variable)
	}
	cfg := hetzner.Config{
		CredentialsFile: os.Getenv(variable), Endpoint: hcloud.Endpoint, SourceRanges: []string{"203.0.113.0/24"},
		MachineType: os.Getenv("EGRESSFLEET_HETZNER_MACHINE_TYPE"),
	}
	if cfg.MachineType == "" {
		cfg.FallbackMachineTypes = []string{"cpx12"}
	}
	testAccount(t, cfg, 2*time.Second)
}
