package digitalocean_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/digitalocean"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
)

const name = "proxy-a"

// slow has the delays of a real team, roughly.
var slow = dofake.Options{
	BootTime: 40 * time.Second, TagDelay: 5 * time.Second, FirewallDelay: time.Minute, DeleteTime: 3 * time.Second,
}

// own returns the resources that have the proxy's name, other than its mark tags.
func (f *fixture) own() []string {
	return slices.DeleteFunc(f.Resources(), func(r string) bool {
		return !strings.HasSuffix(r, " "+name) && !strings.HasSuffix(r, name+":creating")
	})
}

func count(operations []string, operation string) int {
	return len(slices.DeleteFunc(operations, func(o string) bool { return o != operation }))
}

func TestCreate_MakesAClosedDropletWithoutAPassword(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.configure(func(c *digitalocean.Config) { c.Tags = []string{"crawl"} })
	req := request(name)
	req.Labels = map[string]string{"role": "database"}
	f.running(f.create(req))

	spec := f.Spec(name)
	assert.Contains(t, spec.Tags, "crawl")
	assert.NotContains(t, strings.Join(spec.Tags, " "), "database")
	assert.Equal(t, new(false), spec.Agent)
	assert.False(t, spec.IPv6)
	assert.Zero(t, f.PasswordMails())
	assert.True(t, f.Admits(name, client, port))
	assert.False(t, f.Admits(name, client, 22))
	assert.False(t, f.Admits(name, "203.0.113.8", port))
	assert.True(t, f.Reaches(name, "tcp", "192.0.2.1", 443) && f.Reaches(name, "udp", "192.0.2.1", 53))
	assert.Equal(t, []string{"droplet " + name}, f.own())
}

func TestCreate_UnknownOutcomeMakesOneDroplet(t *testing.T) {
	t.Parallel()
	for fault, inject := range map[string]func(*fixture) (heal func()){
		"lost response": (*fixture).loseCreateResponses,
		"late request":  func(f *fixture) func() { f.DelayNextCreate(50 * time.Second); return func() {} },
		"lost response and a lagging list": func(f *fixture) func() {
			f.LagNames(20 * time.Second)
			return f.loseCreateResponses()
		},
		"request that never arrived": func(f *fixture) func() {
			return f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
				if isCreate(r) {
					w.WriteHeader(http.StatusGatewayTimeout)
				} else {
					f.Faults.Next.ServeHTTP(w, r)
				}
			})
		},
	} {
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t, slow)
			heal := inject(f)
			require.ErrorIs(t, f.createError(request(name)), providers.ErrTransient)
			heal()
			f.p = f.open(installation) // another worker
			f.create(request(name))
			f.clock.advance(time.Hour)
			assert.Equal(t, []string{"droplet " + name}, f.own())
			assert.Equal(t, 1, count(f.sent(), "POST /v2/droplets"))
		})
	}
}

func TestCreate_WorkersThatBothPostKeepOneDroplet(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.create(request("first")) // creates the firewall and the key
	var checked sync.WaitGroup
	checked.Add(2)
	f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
		f.Faults.Next.ServeHTTP(w, r)
		if r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, ":creating") {
			checked.Done()
			checked.Wait() // both have found no intent
		}
	})
	ids := make(chan string, 2)
	for range 2 {
		p := f.open(installation)
		go func() {
			id, err := p.Create(t.Context(), request(name))
			if providers.ClassOf(err) == providers.ErrTransient { // the other has deleted its Droplet first
				id, err = p.Create(t.Context(), request(name))
			}
			assert.NoError(t, err)
			ids <- id
		}()
	}
	first := <-ids
	assert.Equal(t, first, <-ids)
	assert.Equal(t, 3, count(f.sent(), "POST /v2/droplets"))
	assert.Equal(t, []string{"droplet " + name}, f.own())
}

func TestCreate_ReplacesADropletThatNeverGetsItsTags(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	resume := f.StopTagging()
	for range 2 {
		require.ErrorContains(t, f.createError(request(name)), "not listed with its tags yet")
	}
	untagged := f.Droplets()[0].ID
	f.clock.advance(5 * time.Minute)
	require.ErrorIs(t, f.createError(request(name)), providers.ErrTransient)
	resume()
	f.create(request(name))
	require.Len(t, f.Droplets(), 1)
	assert.NotEqual(t, untagged, f.Droplets()[0].ID)
}

func TestCreate_ReplacesADropletWithHalfOfItsMarks(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t, slow), request(name)
	req.SpecMark = strings.Repeat("s", 328)
	half := f.Plant(name, digitalocean.MarkTags(req)[:2]...)
	f.PlantTags(digitalocean.IntentTag(installation, name))
	f.clock.advance(time.Hour)
	f.create(req)
	require.Len(t, f.Droplets(), 1)
	assert.NotEqual(t, half, f.Droplets()[0].ID)
}

func TestCreate_LeavesAForeignDropletOfTheSameNameAlone(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.Plant(name)
	f.clock.advance(time.Hour)
	require.ErrorAs(t, f.createError(request(name)), new(*providers.ForeignError))
	f.list()
	assert.Equal(t, []string{"droplet " + name}, f.Resources())
}

func TestCreate_MovesOnFromASoldOutRegion(t *testing.T) {
	t.Parallel()
	for soldOut, other := range map[string]string{"fra1": "ams3", "ams3": "fra1"} {
		f := newFixture(t, dofake.Options{})
		f.configure(func(c *digitalocean.Config) { c.Regions = []string{"fra1", "ams3"} })
		f.SetSoldOut(soldOut, true)
		f.SetSoldOut(other, true)
		require.ErrorIs(t, f.createError(request(name)), providers.ErrQuotaExceeded)
		require.Empty(t, f.own(), "a refusal leaves no intent to wait for")
		f.SetSoldOut(other, false)
		f.create(request(name))
		assert.Equal(t, other, f.Spec(name).Region)
	}
}

func TestCreate_NamesWhatIsWrong(t *testing.T) {
	t.Parallel()
	for want, change := range map[string]func(*digitalocean.Config, *providers.Placement){
		`sshKeys[0]: the team has 0 keys named "ann"`: func(c *digitalocean.Config, _ *providers.Placement) {
			c.SSHKeys = []string{"ann"}
		},
		`firewallTags[0]: no firewall selects the tag "web"`: func(c *digitalocean.Config, _ *providers.Placement) {
			c.Firewall, c.SourceRanges, c.FirewallTags = "manual", nil, []string{"web"}
		},
		`placement.region: "sfo3" is not among`: func(c *digitalocean.Config, p *providers.Placement) {
			c.Regions, p.Region = []string{"fra1"}, "sfo3"
		},
		"placement.zone": func(_ *digitalocean.Config, p *providers.Placement) { p.Region, p.Zone = "fra1", "ams3" },
		"image":          func(_ *digitalocean.Config, p *providers.Placement) { p.Image = "none" },
		"has a GPU":      func(_ *digitalocean.Config, p *providers.Placement) { p.MachineType = "gpu-h100x1-80gb" },
		"huge in nyc1":   func(_ *digitalocean.Config, p *providers.Placement) { p.MachineType = "huge" },
	} {
		f, req := newFixture(t, dofake.Options{}), request(name)
		f.configure(func(c *digitalocean.Config) { change(c, &req.Placement) })
		err := f.createError(req)
		require.ErrorIs(t, err, providers.ErrPermanent, want)
		assert.ErrorContains(t, err, want)
		assert.Empty(t, f.own())
	}
}

func TestCreate_RecoversFromAnotherWorkersCleanup(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.delete(f.create(request("first")))
	_, err := f.open(installation).ListByTag(t.Context())
	require.NoError(t, err)
	require.Empty(t, f.Resources())
	require.ErrorIs(t, f.createError(request(name)), providers.ErrTransient, "the cached key is gone")
	f.running(f.create(request(name)))
	assert.False(t, f.Admits(name, "203.0.113.8", port))
}

func TestGet_SurvivesAnErrorThatOverwritesTheSDKsFields(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	f.answer("/v2/droplets/1", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"response": null, "message": "no route"}`, http.StatusBadGateway)
	})
	require.ErrorContains(t, f.getError("droplets/1/a"), "502 no route")
}

func TestGet_ReportsTheFailureOfADropletThatHasVanished(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.FailNext(dofake.Failure{Remove: true})
	id := f.create(request(name))
	f.clock.advance(time.Minute)
	require.True(t, providers.IsCreateFailed(f.getError(id)))
	f.delete(id)
	require.ErrorIs(t, f.getError(id), providers.ErrNotFound)
	assert.NotContains(t, strings.Join(f.Resources(), " "), name)
}

func TestGet_ReportsTheFailureOfADropletThatNeverHadItsTags(t *testing.T) {
	t.Parallel()
	for _, failure := range []dofake.Failure{{Remove: true}, {}} {
		for _, bootTime := range []time.Duration{10 * time.Second, 45 * time.Second} {
			for _, isDeleted := range []bool{true, false} {
				t.Run(fmt.Sprintf("%+v after %s, deleted %t", failure, bootTime, isDeleted), func(t *testing.T) {
					t.Parallel()
					f, req := newFixture(t, dofake.Options{BootTime: bootTime}), request(name)
					resume := f.StopTagging()
					f.FailNext(failure)
					if bootTime > 30*time.Second { // the create fails only during the retry
						require.ErrorContains(t, f.createError(req), "not listed with its tags yet")
					}
					failed := f.create(req)
					err := f.getError(failed)
					require.True(t, providers.IsCreateFailed(err), "%v", err)
					require.ErrorContains(t, err, "has errored")

					if isDeleted {
						f.delete(failed)
						require.ErrorIs(t, f.getError(failed), providers.ErrNotFound)
					}
					req.Attempt++
					f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
						if isCreate(r) {
							resume()
						}
						f.Faults.Next.ServeHTTP(w, r)
					})
					next := f.create(req)
					require.NotEqual(t, failed, next)
					f.running(next)
					require.Len(t, f.Droplets(), 1)
				})
			}
		}
	}
}

func TestCreate_LeavesNoIntentAfterAnUntaggedDropletHasVanished(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{BootTime: 10 * time.Second})
	f.StopTagging()
	f.FailNext(dofake.Failure{Remove: true})
	f.create(request(name))
	require.Empty(t, f.own(), "an intent would delay the next create")
}

// The caller deletes the Droplet whose ID it gets.
func TestCreate_ClaimsNoFailedDropletWithoutTagsOrIntent(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{BootTime: 45 * time.Second})
	f.StopTagging()
	f.FailNext(dofake.Failure{})
	require.ErrorContains(t, f.createError(request(name)), "not listed with its tags yet")

	// From now on, the Droplet looks like a stranger's, and it fails while the retry waits for its tags.
	f.answer("/v2/tags/"+digitalocean.IntentTag(installation, name), func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"id": "not_found", "message": "no such tag"}`, http.StatusNotFound)
	})
	require.ErrorContains(t, f.createError(request(name)), "not listed with its tags yet")
	require.Len(t, f.Droplets(), 1)
}

func TestCreate_RepeatsAnIntentWhoseResponseIsLost(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.create(request("first")) // creates the firewall and its tag
	var lost atomic.Bool
	f.answer("/v2/tags", func(w http.ResponseWriter, r *http.Request) {
		if lost.CompareAndSwap(false, true) {
			f.Faults.Next.ServeHTTP(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		}
		f.Faults.Next.ServeHTTP(w, r)
	})
	f.create(request(name))
	assert.True(t, lost.Load())
	assert.Equal(t, []string{"droplet " + name}, f.own())
}

func TestCreate_RefusesCloudInitThatIsNotASCII(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t, slow), request(name)
	req.CloudInit = []byte("#cloud-config\n# sentinel \u2014\n")
	err := f.createError(req)
	require.ErrorIs(t, err, providers.ErrPermanent)
	assert.ErrorContains(t, err, "spec.cloudInit: line 2 ")
	assert.NotContains(t, err.Error(), "sentinel")
	assert.Empty(t, f.Resources())
}

// An earlier release accepted such a cloud-init, and its create may be repeated after an upgrade.
func TestCreate_FindsItsDropletAlthoughTheCloudInitIsNotASCII(t *testing.T) {
	t.Parallel()
	f, req := newFixture(t, slow), request(name)
	id := f.create(req)
	req.CloudInit = []byte("#cloud-config\n# caf\u00e9\n")
	assert.Equal(t, id, f.create(req))
}

func TestGet_ReportsTheFailureOfADropletThatStaysNew(t *testing.T) {
	t.Parallel()
	f := newFixture(t, slow)
	f.FailNext(dofake.Failure{})
	id := f.create(request(name))
	f.clock.advance(slow.BootTime)
	require.True(t, providers.IsCreateFailed(f.getError(id)))
	f.delete(id) // there is no boot to wait for
	assert.Empty(t, f.Droplets())
}

func TestCreate_LeavesAClosedRegion(t *testing.T) {
	t.Parallel()
	const closed = "ams2"
	f := newFixture(t, dofake.Options{})
	f.configure(func(c *digitalocean.Config) { c.Regions = []string{closed, "fra1"} })
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} { // the name decides which region is first
		f.create(request(name))
		assert.Equal(t, "fra1", f.Spec(name).Region)
	}
	req := request("g")
	req.Placement.Region = closed
	require.ErrorIs(t, f.createError(req), providers.ErrQuotaExceeded)
}

func TestCreate_TriesAnotherRegionOnlyIfThatCanHelp(t *testing.T) {
	t.Parallel()
	for message, regional := range map[string]bool{
		"fra1 is unavailable.":                        true,
		"FRA1 is currently not available":             true,
		"Droplet creation is disabled in ams3.":       true,
		"This datacenter is at capacity.":             true,
		"Region is not available":                     true,
		"Size is not available in this region.":       true,
		"This size is unavailable.":                   true,
		"The image ubuntu-24-04-x64 is unavailable.":  false,
		"The image web1-base is not available.":       false,
		"You specified an invalid region for fra1.":   false,
		"Backups are disabled for this kind of team.": false,
	} {
		f := newFixture(t, dofake.Options{})
		f.configure(func(c *digitalocean.Config) { c.Regions = []string{"fra1", "ams3"} })
		var posts atomic.Int32
		f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			if !isCreate(r) {
				f.Faults.Next.ServeHTTP(w, r)
				return
			}
			posts.Add(1)
			w.WriteHeader(http.StatusUnprocessableEntity)
			_, _ = fmt.Fprintf(w, `{"id": "unprocessable_entity", "message": %q}`, message)
		})
		wantClass, wantPosts := providers.ErrPermanent, 1
		if regional {
			wantClass, wantPosts = providers.ErrQuotaExceeded, 2
		}
		assert.ErrorIs(t, f.createError(request("a")), wantClass, message)
		assert.EqualValues(t, wantPosts, posts.Load(), message)
	}
}

func TestMachineType_OutlastsAChangeOfTheDefault(t *testing.T) {
	t.Parallel()
	f := newFixture(t, dofake.Options{})
	named := request("b")
	named.Placement.MachineType = "s-1vcpu-2gb"
	want := map[string]string{f.create(request("a")): "s-1vcpu-512mb-10gb", f.create(named): "s-1vcpu-2gb"}
	f.configure(func(c *digitalocean.Config) { c.MachineType = "s-1vcpu-1gb" })
	want[f.create(request("c"))] = "s-1vcpu-1gb"

	listed := f.list()
	require.Len(t, listed, len(want))
	for _, i := range listed {
		require.Equal(t, want[i.ID], i.MachineType, "listed")
		require.Equal(t, want[i.ID], f.get(i.ID).MachineType)
	}
}
