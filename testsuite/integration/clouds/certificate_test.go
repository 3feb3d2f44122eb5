//go:build tools

package clouds

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/testsuite/harness/traffic"
)

func TestCertificateCreate_RolloutsLoseNoRequest(t *testing.T) {
	t.Parallel()
	for _, provider := range []string{"hetzner", "digitalocean"} {
		t.Run(provider, func(t *testing.T) {
			t.Parallel()
			testCertificateRollouts(t, provider)
		})
	}
}

func testCertificateRollouts(t *testing.T, provider string) {
	t.Helper()
	f := newFolderFixture(t, provider)
	newAccounts[provider](f)
	// Release 0.2.0 wrote no tls, and the sample as the cloud-init.
	tlsLine, cloudInitLines := regexp.MustCompile(`(?m)^ +tls: .*\n`), regexp.MustCompile(`(?m)^ +cloudInit:\n.*\n`)
	f.Write("pool.yaml", tlsLine.ReplaceAllString(f.Read("pool.yaml"), ""))
	f.Write("secrets/proxy/cloud-init", samples.CloudInit(strings.TrimSpace(f.Read("secrets/proxy/login"))))
	f.Edit("pool.yaml", "port: 3128", "port: 3128\n      drainTimeout: 5s") // the default would add four minutes
	f.StartFleet("up")
	members := f.waitServing(nil)
	for _, p := range members {
		require.False(t, p.ServesTLS())
	}

	defer f.sendRequests()()
	for _, key := range []string{"certificate-2", "certificate-3"} {
		printed := f.Run("egressfleet", "certificate", "create")
		f.Write("pool.yaml", cloudInitLines.ReplaceAllString(tlsLine.ReplaceAllString(f.Read("pool.yaml"), ""),
			tlsLine.FindString(printed)+cloudInitLines.FindString(printed)))
		require.NotContains(t, f.await("apply", "-f", "pool.yaml"), "warning")

		want, err := certpin.Parse([]byte(f.Read("secrets/proxy/"+key)), time.Now())
		require.NoError(t, err)
		members = f.waitServing(members)
		for _, p := range members {
			require.Equal(t, want.SHA256, p.Status.Certificate.SHA256)
		}
	}
}

// sendRequests sends requests through the Pool until stop is called. Each must succeed.
func (f folderFixture) sendRequests() (stop func()) {
	source := traffic.NewSource[error](f.T.Context())
	source.Repeat(20*time.Millisecond, f.client())
	return func() {
		results := source.Stop()
		f.T.Logf("sent %d requests", len(results))
		assert.NotEmpty(f.T, results)
		assert.NoError(f.T, errors.Join(results...))
	}
}
