package digitalocean_test

import (
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/recordings"
)

func TestRecordings(t *testing.T) {
	t.Parallel()
	recordings.Run(t, "digitalocean", map[string]recordings.Row{
		"account": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t, dofake.Options{})
			f.answer("/v2/account", r.ServeHTTP)
			status := f.p.Check(t.Context())[0]
			require.True(t, status.Ready, status.Message)
			require.InDelta(t, 3, status.Left["droplets"], 0)
			require.Equal(t, providers.FindingOK, f.findingOn("quota", 3).Result)
			require.Equal(t, providers.FindingFailed, f.findingOn("quota", 4).Result)
		},
		"create-server": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t, dofake.Options{})
			restore := f.Faults.Intercept(func(w http.ResponseWriter, req *http.Request) {
				if isCreate(req) {
					r.ServeHTTP(w, req)
					return
				}
				f.Faults.Next.ServeHTTP(w, req)
			})
			require.ErrorContains(t, f.createError(request("a")), "Droplet 550842125 was created, but is not listed")
			restore()

			// A read of a Droplet has the same form as the answer to its create.
			f.Faults.Intercept(func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/v2/droplets/550842125" {
					r.ServeHTTP(w, req)
					return
				}
				_, _ = io.WriteString(w, `{"actions": [], "meta": {"total": 0}}`)
			})
			require.Equal(t, providers.Instance{
				ID: "droplets/550842125/a", State: providers.StateProvisioning, Reason: "new",
				MachineType: "s-1vcpu-512mb-10gb", CreatedAt: time.Date(2026, 2, 11, 3, 7, 33, 0, time.UTC),
			}, f.get("droplets/550842125/a"))
		},
		"droplets": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t, dofake.Options{})
			f.answer("/v2/droplets", r.ServeHTTP)
			require.Empty(t, f.list())
			require.Equal(t, "0", f.p.Check(t.Context())[0].Details["droplets"])
		},
		"sizes": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t, dofake.Options{})
			f.answer("/v2/sizes", r.ServeHTTP)
			quotes, err := f.p.Quotes(t.Context())
			require.NoError(t, err)
			require.Len(t, quotes, 16)
			require.Equal(t, "s-1vcpu-512mb-10gb", quotes[0].MachineType)
			require.Equal(t, new(4.0), quotes[0].Instance)
			require.InDelta(t, 0.537, quotes[0].IncludedTB, 0.001, "500 GiB")

			f.configure(func(c *digitalocean.Config) { c.Regions = []string{"fra1", "atl1"} })
			require.Equal(t, providers.FindingOK, f.findingOn("region fra1", 1).Result)
			require.Equal(t, providers.FindingWarning, f.findingOn("region atl1", 1).Result)
		},
		"ssh-keys": func(t *testing.T, r *recordings.Recording) {
			f := newFixture(t, dofake.Options{})
			f.answer("/v2/account/keys", r.ServeHTTP)
			f.configure(func(c *digitalocean.Config) { c.SSHKeys = []string{"ann"} })
			err := f.createError(request("a"))
			require.ErrorIs(t, err, providers.ErrPermanent)
			require.ErrorContains(t, err, `the team has 0 keys named "ann"`)
		},
	})
}

// findingOn diagnoses a number of instances, and returns the finding on a subject.
func (f *fixture) findingOn(subject string, instances int) providers.Finding {
	f.t.Helper()
	findings := f.p.Diagnose(f.t.Context(), providers.Plan{Port: port, Instances: instances})
	for _, finding := range findings {
		if finding.Subject == subject {
			return finding
		}
	}
	require.FailNow(f.t, "no finding on "+subject, "%+v", findings)
	return providers.Finding{}
}
