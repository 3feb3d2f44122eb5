//go:build tools

package clouds

import (
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// newAccounts start a fake with a new account's limits, and fill in the folder's placeholders, the
// fake's endpoint and its credentials.
var newAccounts = map[string]func(folderFixture) cloud{
	"aws": func(f folderFixture) cloud {
		c := guest.EC2(f.T, ec2fake.Options{NewAccount: true})
		f.Edit("providers.yaml", "regions: [CHANGE-ME]", "endpoint: "+c.URL+"\n      credentialsFile: "+c.CredentialsFile+
			"\n      regions: ["+ec2fake.NewAccountRegion+"]")
		return c
	},
	"digitalocean": func(f folderFixture) cloud {
		c := guest.DigitalOcean(f.T, dofake.Options{})
		c.SetInstanceLimit(3) // the lowest limit that the template allows for
		c.SetScopes(fleettest.DigitalOceanScopes(f.T)...)
		f.Edit("providers.yaml", "credentialsFile: CHANGE-ME", "endpoint: "+c.URL+"\n      credentialsFile: "+c.TokenFile)
		return c
	},
	"gcp": func(f folderFixture) cloud {
		c := gce{guest.GCE(f.T, gcefake.Options{})}
		c.AddDefaultRules(gcefake.CapturedProject)
		// These low quotas are an assumption: Google's documentation gives no figures for a new project.
		for metric, limit := range map[string]float64{"CPUS": 8, "INSTANCES": 8, "IN_USE_ADDRESSES": 4, "SSD_TOTAL_GB": 250} {
			c.SetQuota(gcefake.CapturedProject, "us-central1", metric, limit)
		}
		f.Edit("providers.yaml", "project: CHANGE-ME",
			"endpoint: "+c.URL+"\n      insecureNoAuthentication: true\n      project: "+gcefake.CapturedProject)
		return c
	},
	"hetzner": func(f folderFixture) cloud {
		c := guest.Hetzner(f.T, hcloudfake.Options{NewAccount: true})
		f.Edit("providers.yaml", "credentialsFile: CHANGE-ME", "endpoint: "+c.URL+"\n      credentialsFile: "+c.TokenFile)
		return c
	},
}

func TestInit_PoolStartsRotatesAndGoesAwayOnNewAccount(t *testing.T) {
	t.Parallel()
	for provider, open := range newAccounts {
		t.Run(provider, func(t *testing.T) {
			t.Parallel()
			f := newFolderFixture(t, provider)
			account := open(f)
			initial := account.Resources()

			up := f.StartFleet("up")
			first := f.waitServing(nil)
			for _, p := range first {
				require.True(t, p.ServesTLS())
			}
			f.await("rotate", "default")
			f.waitServing(first)

			f.Run("egressfleet", "down")
			require.NoError(t, up.Wait())
			require.ElementsMatch(t, initial, account.Resources())
		})
	}
}

func TestInit_GCPAdmitsOnlyThisMachineToTheProxysPort(t *testing.T) {
	t.Parallel()
	f := newFolderFixture(t, "gcp")
	account := newAccounts["gcp"](f).(gce)
	initial := account.Resources()

	up := f.StartFleet("up")
	f.waitServing(nil)
	for _, vm := range account.Instances() {
		var open []string
		for _, source := range []string{publicAddress, "198.51.100.9", "10.128.0.9"} {
			for _, port := range []int{22, 3128, 3389} {
				if account.Admits(vm, netip.MustParseAddr(source), port) {
					open = append(open, fmt.Sprint(source, " to ", port))
				}
			}
		}
		require.Equal(t, []string{publicAddress + " to 3128"}, open)
	}

	require.NotContains(t, f.Run("egressfleet", "down"), "firewall")
	require.NoError(t, up.Wait())
	require.ElementsMatch(t, initial, account.Resources())
}

func TestRun_InACloneNamesEachMissingFileWithoutRetrying(t *testing.T) {
	t.Parallel()
	credentials := regexp.MustCompile(`(?m)^( +)(credentialsFile|insecureNoAuthentication): .*`)
	for provider, open := range newAccounts {
		t.Run(provider, func(t *testing.T) {
			t.Parallel()
			f := newFolderFixture(t, provider)
			open(f)
			f.Write("providers.yaml", credentials.ReplaceAllString(f.Read("providers.yaml"), "${1}credentialsFile: secrets/key"))
			require.NoError(t, os.RemoveAll(f.Path("secrets")))

			for _, want := range []string{`"egressfleet init" makes the missing secrets`, "secrets/key"} {
				out, err := f.TryRun("egressfleet", "run", "--start-timeout", "1m", "--", "true")
				require.Error(t, err)
				require.Contains(t, out, want)
				require.NotContains(t, out, "retrying")
				f.Run("egressfleet", "init")
			}
		})
	}
}
