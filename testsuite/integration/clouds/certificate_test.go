//go:build tools

package clouds

import (
	"context"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/docs/samples"
	"github.com/egressfleet/egressfleet/internal/certpin"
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
	f.edit("pool.yaml", "port: 3128", "port: 3128\n      drainTimeout: 5s") // the default would add four minutes
	f.StartFleet("up")
	members := f.waitServing(nil)
	for _, p := range members {
		require.False(t, p.ServesTLS())
	}

	defer f.sendRequests()()
	for _, key := range []string{"certificate-2", "certificate-3"} {
		printed := f.Run("starter", "certificate", "create")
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
	ctx, cancel := context.WithCancel(f.T.Context())
	request, sent := f.client(), 0
	var wg sync.WaitGroup
	wg.Go(func() {
		ticker := time.NewTicker(20 * time.Millisecond)
		defer ticker.Stop()
		for ; ctx.Err() == nil; <-ticker.C {
			sent++
			if err := request(); !assert.NoError(f.T, err, "request %d", sent) {
				return
			}
		}
	})
	return func() {
		cancel()
		wg.Wait()
		f.T.Logf("sent %d requests", sent)
		assert.Positive(f.T, sent)
	}
}
