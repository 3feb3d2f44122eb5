package digitalocean_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

// problems returns the findings that did not pass, for a plan of three Droplets.
func (f *fixture) problems() []providers.Finding {
	all := f.p.Diagnose(f.t.Context(), providers.Plan{Port: port, Instances: 3})
	require.NotEmpty(f.t, all)
	return slices.DeleteFunc(all, func(finding providers.Finding) bool { return finding.Result == providers.FindingOK })
}

func TestDiagnose_PassesAGoodTeamAndChangesNothing(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.SetInstanceLimit(3)
	f.create(request(name)) // part of the plan
	writes := f.writes.Load()
	assert.Empty(t, f.problems())
	assert.Equal(t, writes, f.writes.Load())
}

func TestDiagnose_NamesEachProblem(t *testing.T) {
	t.Parallel()
	set := func(change func(*digitalocean.Config)) func(*fixture) {
		return func(f *fixture) { f.configure(change) }
	}
	for _, c := range []struct {
		subject string
		result  providers.FindingResult
		message string
		cause   func(*fixture)
	}{
		{"credentials", providers.FindingFailed, "401", func(f *fixture) { f.RotateToken() }},
		{"credentials", providers.FindingFailed, "could not be checked", func(f *fixture) { f.Faults.Break() }},
		{"credentials", providers.FindingUnknown, "used up", func(f *fixture) { f.SetMinuteBudget(0) }},
		{"credentials", providers.FindingFailed, "unpaid", func(f *fixture) { f.SetAccountStatus("locked", "unpaid") }},
		{"credentials", providers.FindingWarning, "late", func(f *fixture) { f.SetAccountStatus("warning", "late") }},
		{"permissions", providers.FindingFailed, "lacks droplet:create or image:read, tag:read", func(f *fixture) {
			f.SetScopes("account:read", "droplet:read", "sizes:read", "regions:read", "image:read")
		}},
		{"quota", providers.FindingFailed, "needs up to 4", func(f *fixture) { f.SetInstanceLimit(3); f.Plant("web") }},
		{"machine type huge", providers.FindingFailed, "not offered", set(func(c *digitalocean.Config) {
			c.MachineType = "huge"
		})},
		{"region mars1", providers.FindingFailed, "fra1", set(func(c *digitalocean.Config) {
			c.Regions = []string{"mars1"}
		})},
		{"region mars1", providers.FindingWarning, "", set(func(c *digitalocean.Config) {
			c.Regions = []string{"mars1", "fra1"}
		})},
		{"image none", providers.FindingFailed, "does not exist", set(func(c *digitalocean.Config) { c.Image = "none" })},
		{"SSH key ann", providers.FindingFailed, "0 keys", set(func(c *digitalocean.Config) { c.SSHKeys = []string{"ann"} })},
		{"firewall for tag a", providers.FindingFailed, "", set(func(c *digitalocean.Config) {
			c.FirewallTags = []string{"a"}
		})},
	} {
		f := newFixture(t, dofake.Options{})
		c.cause(f)
		got := f.problems()
		require.NotEmpty(t, got, c.subject)
		assert.Equal(t, c.subject, got[0].Subject)
		assert.Equal(t, c.result, got[0].Result, c.subject)
		assert.Contains(t, got[0].Message, c.message)
		assert.NotEmpty(t, got[0].Fix)
	}
}

func TestDiagnose_BlamesNoScopeOnALockedAccount(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.SetAccountStatus("locked", "unpaid")
	f.SetScopes("account:read", "droplet:read") // every other request gets 403
	got := f.problems()
	require.Len(t, got, 1)
	assert.Contains(t, got[0].Message, "locked")
}

func TestCheck_ReportsTheDropletLimit(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.SetInstanceLimit(3)
	f.Plant("web")
	assert.Equal(t, map[string]float64{"droplets": 2, "requests": 4998}, f.p.Check(t.Context())[0].Left)
	f.SetAccountStatus("locked", "unpaid")
	assert.Equal(t, providers.ReasonForbidden, f.p.Check(t.Context())[0].Reason)
}

func TestQuotes_BeginWithTheProvidersSize(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	quotes, err := f.p.Quotes(t.Context())
	require.NoError(t, err)
	require.Greater(t, len(quotes), 1)
	own := quotes[0]
	assert.Equal(t, f.p.DefaultMachineType(), own.MachineType)
	assert.Equal(t, []float64{4, 0}, []float64{*own.Instance, *own.Address})
	assert.InDelta(t, 0.537, own.IncludedTB, 0.001, "500 GiB")
	assert.InDelta(t, 9.313, *own.TrafficPerTB, 0.001, "0.01 per GiB")

	f.configure(func(c *digitalocean.Config) { c.MachineType = "huge" })
	quotes, err = f.p.Quotes(t.Context())
	require.NoError(t, err)
	assert.Equal(t, "huge", quotes[0].MachineType)
	assert.Nil(t, quotes[0].Instance, "unknown is not zero")
}

func TestNew_NamesTheInvalidSetting(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*digitalocean.Config){
		"credentialsFile: is required": func(c *digitalocean.Config) { c.CredentialsFile = "" },
		"sourceRanges: has no IPv4":    func(c *digitalocean.Config) { c.SourceRanges = nil },
		`firewall: "off"`:              func(c *digitalocean.Config) { c.Firewall = "off" },
		"firewallTags: is required":    func(c *digitalocean.Config) { c.Firewall = "manual" },
		"sourceRanges: has no effect":  func(c *digitalocean.Config) { c.Firewall, c.FirewallTags = "manual", []string{"a"} },
		`tags[0]: "a b"`:               func(c *digitalocean.Config) { c.Tags = []string{"a b"} },
		`tags[0]: "Egressfleet:a"`:     func(c *digitalocean.Config) { c.Tags = []string{"Egressfleet:a"} },
		`regions[1]: "FRA 1"`:          func(c *digitalocean.Config) { c.Regions = []string{"ams3", "FRA 1"} },
		"unencrypted":                  func(c *digitalocean.Config) { c.Endpoint = "http://api.invalid" },
	} {
		cfg := digitalocean.Config{CredentialsFile: "token", SourceRanges: []string{"auto"}}
		change(&cfg)
		_, err := digitalocean.New(t.Context(), providerName, installation, cfg)
		assert.ErrorContains(t, err, want)
	}
}
