package hetzner_test

import (
	"crypto/ed25519"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

const (
	postServer  = "POST /v1/servers"
	listServers = "GET /v1/servers"
)

func TestCreate_TakesOneRequestAfterTheFirst(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.create(request("a"))
	f.sent()
	f.create(request("b"))
	require.Equal(t, []string{postServer}, f.sent())
}

func TestCreate_SendsPlacementLabelsAndOnlyIPv4(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.cfg.Labels = map[string]string{"env": "prod", "team": "ops"}
	f.p = f.open(installation)
	req := request("a")
	req.Placement = providers.Placement{Zone: "hel1", MachineType: "cx33", Image: "4711"}
	req.Labels = map[string]string{"team": "web", "example.com/app": "x", "note": "a b", "hetzner.cloud/x": "y"}
	inst := f.get(f.create(req))
	spec := f.Spec("a")
	require.Equal(t, []string{"hel1", "cx33", "4711"}, []string{spec.Location, spec.ServerType, spec.Image})
	maps.DeleteFunc(spec.Labels, func(key, _ string) bool { return providers.IsMark(key) })
	require.Equal(t, map[string]string{"env": "prod", "team": "web", "example.com/app": "x"}, spec.Labels)
	require.False(t, spec.PublicNet.IPv6)
	require.Equal(t, "127.51.100.1", inst.EgressIP)
}

func TestCreate_SpreadsOverAllowedLocations(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		locations []string
		placement providers.Placement
		want      []string
	}{
		"default":            {want: []string{"fsn1", "hel1", "nbg1"}},
		"configured":         {locations: []string{"nbg1", "hel1"}, want: []string{"hel1", "nbg1"}},
		"region":             {nil, providers.Placement{Region: "us-west", MachineType: "cpx11"}, []string{"hil"}},
		"configured, region": {[]string{"ash", "fsn1"}, providers.Placement{Region: "eu-central"}, []string{"fsn1"}},
		"type not offered":   {locations: []string{"ash", "fsn1"}, want: []string{"fsn1"}},
	} {
		f := newFixture(t, hcloudfake.Options{})
		f.cfg.Locations = tc.locations
		f.p = f.open(installation)
		used := map[string]bool{}
		for i := range 12 {
			req := request(fmt.Sprint("proxy-", i))
			req.Placement = tc.placement
			f.create(req)
			used[f.Spec(req.Name).Location] = true
		}
		assert.Equal(t, tc.want, slices.Sorted(maps.Keys(used)), name)
	}
}

func TestCreate_RejectsImpossiblePlacement(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.cfg.Locations = []string{"fsn1"}
	f.p = f.open(installation)
	for want, placement := range map[string]providers.Placement{
		`placement.zone: "ash" is not among`:                                           {Zone: "ash"},
		`placement.region: "us-east" contains none`:                                    {Region: "us-east"},
		`"mars" is not a network zone; use ap-southeast, eu-central, us-east, us-west`: {Region: "mars"},
		`cx23 in fsn1: image "plan9" does not exist`:                                   {Image: "plan9"},
		"cpx11 in fsn1: unsupported location":                                          {MachineType: "cpx11"},
	} {
		req := request("a")
		req.Placement = placement
		err := f.createError(req)
		assert.ErrorIs(t, err, providers.ErrPermanent, want)
		assert.ErrorContains(t, err, want)
	}
}

func TestCreate_SkipsSoldOutLocationsForAMinute(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.cfg.Locations = []string{"fsn1", "ash", "nbg1"}
	f.p = f.open(installation)
	f.SetSoldOut("fsn1", true)
	for _, name := range strings.Fields("a b c d") {
		f.create(request(name))
		require.Equal(t, "nbg1", f.Spec(name).Location)
	}
	f.SetSoldOut("nbg1", true)
	for _, name := range strings.Fields("e f g h") {
		require.ErrorIs(t, f.createError(request(name)), providers.ErrQuotaExceeded)
	}
	f.SetSoldOut("fsn1", false)
	require.ErrorIs(t, f.createError(request("e")), providers.ErrQuotaExceeded)
	f.clock.advance(time.Minute)
	f.create(request("e"))
}

func TestCreate_FindsTheServerThatFilledTheQuota(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.SetInstanceLimit(1)
	id := f.create(request("a"))
	require.Equal(t, id, f.create(request("a")))
	require.ErrorIs(t, f.createError(request("b")), providers.ErrQuotaExceeded)
}

func TestCreate_HigherAttemptKeepsAHealthyServer(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{BootTime: 100 * time.Second})
	req := request("a")
	id := f.create(req)
	f.clock.advance(65 * time.Second) // off, before the first start
	req.Attempt++
	require.Equal(t, id, f.create(req))
	f.SetStatus("a", "deleting")
	require.ErrorIs(t, f.createError(req), providers.ErrTransient)
}

func TestCreate_WithholdsUserDataThatTheAPIQuotes(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	req := request("a")
	req.CloudInit = []byte("#cloud-config\npassword: s3cret-value\n")
	for _, body := range []string{
		`{"error":{"code":"service_error","message":"cannot parse 'password: s3cret-value'"}}`,
		`{"error":{"code":"invalid_input","message":"invalid input",` +
			`"details":{"fields":[{"name":"user_data","messages":["near s3cret"]}]}}}`,
	} {
		restore := f.Faults.Intercept(func(w http.ResponseWriter, r *http.Request) {
			if !isCreate(r) {
				f.Faults.Next.ServeHTTP(w, r)
				return
			}
			reply(http.StatusUnprocessableEntity, body)(w, r)
		})
		err := f.createError(req)
		require.ErrorContains(t, err, "spec.cloudInit")
		var cause hcloud.Error
		require.ErrorAs(t, err, &cause)
		require.NotContains(t, fmt.Sprintf("%v %v", err, cause.LogValue()), "s3cret")
		restore()
	}
}

func (f *fixture) addKey(name string) int64 {
	raw, _, err := ed25519.GenerateKey(nil)
	require.NoError(f.t, err)
	public, err := ssh.NewPublicKey(raw)
	require.NoError(f.t, err)
	key, _, err := f.console().SSHKey.Create(f.t.Context(),
		hcloud.SSHKeyCreateOpts{Name: name, PublicKey: string(ssh.MarshalAuthorizedKey(public))})
	require.NoError(f.t, err)
	return key.ID
}

func TestSSHKey_PreventsThePasswordMail(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.create(request("a"))
	f.p = f.open(installation)
	f.create(request("b"))
	require.Zero(t, f.PasswordMails())
	require.Equal(t, f.Spec("a").SSHKeys, f.Spec("b").SSHKeys)
}

func TestSSHKey_UsesAndKeepsConfiguredKeys(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.cfg.SSHKeys = []string{"admin"}
	f.p = f.open(installation)
	err := f.createError(request("a"))
	require.ErrorIs(t, err, providers.ErrPermanent)
	require.ErrorContains(t, err, `sshKeys[0]: the project has no key named "admin"`)
	key := f.addKey("admin")
	id := f.create(request("a"))
	require.Equal(t, []int64{key}, f.Spec("a").SSHKeys)
	f.delete(id)
	f.list()
	require.Equal(t, []string{"ssh_key admin"}, f.Resources())
}

func TestSSHKey_NeverUsesOrDeletesAForeignKey(t *testing.T) {
	t.Parallel()
	f := newFixture(t, hcloudfake.Options{})
	f.addKey("egressfleet-test")
	require.ErrorIs(t, f.createError(request("a")), providers.ErrPermanent)
	f.list()
	require.Equal(t, []string{"ssh_key egressfleet-test"}, f.Resources())
}
