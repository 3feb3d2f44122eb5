//go:build integration

package digitalocean_test

import (
	"os"
	"testing"
	"time"

	"github.com/egressfleet/egressfleet/providers/digitalocean"
)

// TestRealTeam creates one Droplet of the smallest size for a few minutes, which costs about $0.01.
func TestRealTeam(t *testing.T) {
	const variable = "EGRESSFLEET_DIGITALOCEAN_CREDENTIALS"
	if os.Getenv(variable) == "" {
		t.Skipf("set %s to the absolute path of a file with an API token; see docs/internals/real-accounts.md", variable)
	}
	cfg := digitalocean.Config{
		CredentialsFile: os.Getenv(variable), Endpoint: "https://api.digitalocean.com",
		SourceRanges: []string{"203.0.113.0/24"},
	}
	testTeam(t, cfg, func(*digitalocean.Provider) {}, func() { <-time.After(teamPoll) })
}
