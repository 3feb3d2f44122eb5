package inventory_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/all"
	"github.com/egressfleet/egressfleet/providers/registry"
	"github.com/egressfleet/egressfleet/providers/shared/price"
	"github.com/egressfleet/egressfleet/starter/internal/backend/inventory"
	"github.com/egressfleet/egressfleet/starter/internal/providertype/builtin"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/dofake"
	"github.com/egressfleet/egressfleet/testsuite/harness/ec2fake"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

const installation = "crawl"

// query returns the query of a folder whose providers file has had each of the versions.
func query(t *testing.T, versions ...string) inventory.Query {
	t.Helper()
	path := filepath.Join(t.TempDir(), "providers.yaml")
	types := builtin.Table(all.Factories())
	record := statedir.NewRecord(types)
	for _, entries := range versions {
		require.NoError(t, os.WriteFile(path, []byte("providers:\n"+entries), 0o600))
		require.NoError(t, errors.Join(record.Add(path, "")))
	}
	return inventory.Query{Types: types, Installation: installation, Backends: record.Backends()}
}

// cloud returns a project with a server for each "installation/UID".
func cloud(t *testing.T, servers ...string) *hcloudfake.Server {
	t.Helper()
	cloud := hcloudfake.New(t, hcloudfake.Options{})
	for _, server := range servers {
		installation, uid, _ := strings.Cut(server, "/")
		cloud.Plant(uid, map[string]string{
			providers.MarkManaged: providers.MarkManagedYes, providers.MarkInstallation: installation, providers.MarkUID: uid,
		})
	}
	return cloud
}

func names(l inventory.Listing) (names []string) {
	for _, r := range l.Resources {
		name := r.Provider.Name + "/" + r.UID
		if r.Former {
			name += " (former)"
		}
		names = append(names, name)
	}
	return names
}

func TestList_CoversFormerProvidersAndTestInstances(t *testing.T) {
	t.Parallel()
	removed := cloud(t, "crawl/a")
	renamed := cloud(t, "crawl/b", "crawl-doctor/doctor-c", "crawl-doctor/of-another-fleet", "other/d")
	l := query(t, removed.Provider("removed")+renamed.Provider("before"), renamed.Provider("after")).List(t.Context())
	require.NoError(t, l.Err())
	require.ElementsMatch(t, []string{"removed/a (former)", "after/b", "after/doctor-c"}, names(l))
	require.True(t, l.Covers("after"))
	require.False(t, l.Covers("removed"))
	require.Contains(t, l.AfterStop(), `test instance of "doctor --create"`)
}

func TestList_ReportsEachBackendThatFails(t *testing.T) {
	t.Parallel()
	former, working := cloud(t, "crawl/a"), cloud(t)
	former.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	l := query(t, former.Provider("former"), working.Provider("working")).List(t.Context())
	require.NoError(t, l.CurrentErr())
	text := l.AfterStop()
	require.Contains(t, text, `may still be running and billed: the former provider "former"`)
	require.NotContains(t, text, "no instance")
}

func TestList_IsIncompleteIfTestInstancesCannotBeListed(t *testing.T) {
	t.Parallel()
	gce := gcefake.Start(t, gcefake.Options{})
	q := query(t, strings.TrimPrefix(string(gcefake.Providers(gce.URL)), "providers:\n"))
	require.Equal(t, "stopped; no instance is left on gcp\n", q.List(t.Context()).AfterStop())

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	listings := 0
	gce.Inject(gcefake.Fault{Method: "instances.aggregatedList", Hang: true, When: func(gcefake.Call) bool {
		listings++
		if listings > 1 {
			cancel()
		}
		return listings > 1
	}})
	l := q.List(ctx)
	require.ErrorContains(t, l.CurrentErr(), `provider "gcp" cannot be listed`)
	require.False(t, l.Covers("gcp"))
}

func TestList_ChangesNothingOnAnyCloud(t *testing.T) {
	t.Parallel()
	gce := gcefake.Start(t, gcefake.Options{})
	for name, entry := range map[string]string{
		"gcp":          strings.TrimPrefix(string(gcefake.Providers(gce.URL)), "providers:\n"),
		"aws":          ec2fake.New(t, ec2fake.Options{}).Provider("aws"),
		"hetzner":      hcloudfake.New(t, hcloudfake.Options{}).Provider("hetzner"),
		"digitalocean": dofake.New(t, dofake.Options{}).Provider("digitalocean"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			entry, changes := countChanges(t, entry)
			q := query(t, entry)
			create(t, q, 1)
			require.NotZero(t, changes.Swap(0))

			otherRanges := regexp.MustCompile(`sourceRanges: \[.*\]`).ReplaceAllString(entry, "sourceRanges: [192.0.2.0/24]")
			require.NotEqual(t, entry, otherRanges)
			require.NoError(t, query(t, otherRanges).List(t.Context()).Err())
			require.Zero(t, changes.Load())
		})
	}
}

// create creates the instance of one proxy on the only provider of q, and returns it as it is listed.
func create(t *testing.T, q inventory.Query, attempt int) inventory.Resource {
	t.Helper()
	p, release, err := q.Types.Build(t.Context(), q.Backends[0].Entries[0], installation)
	require.NoError(t, err)
	defer release()
	_, err = p.Create(t.Context(), providers.CreateRequest{
		Name: providers.NameFromUID("a"), UID: "a", Attempt: attempt, Installation: installation, Owner: "default/a",
		Port: 3128,
	})
	require.NoError(t, err)
	return onlyResource(t, q)
}

func onlyResource(t *testing.T, q inventory.Query) inventory.Resource {
	t.Helper()
	resources := q.List(t.Context()).Resources
	require.Len(t, resources, 1)
	return resources[0]
}

func TestResource_IsAnotherInstanceIfCreatedAgainUnderItsName(t *testing.T) {
	t.Parallel()
	gce := gcefake.Start(t, gcefake.Options{})
	q := query(t, strings.TrimPrefix(string(gcefake.Providers(gce.URL)), "providers:\n"))
	first := create(t, q, 1)
	vm := gce.Instance(gce.History()[0].Place)
	vm.PowerOff()
	vm.Boot()
	require.True(t, onlyResource(t, q).IsSameInstance(first))

	p, release, err := q.Types.Build(t.Context(), first.Provider, installation)
	require.NoError(t, err)
	defer release()
	require.NoError(t, p.Delete(t.Context(), first.ID))
	second := create(t, q, 2)
	require.Equal(t, first.ID, second.ID)
	require.False(t, second.IsSameInstance(first))
}

func TestResource_IsTheSameInstanceAfterARestartOnEC2(t *testing.T) {
	t.Parallel()
	ec2 := ec2fake.New(t, ec2fake.Options{})
	q := query(t, ec2.Provider("aws"))
	before := create(t, q, 1)
	after := before
	for after.CreatedAt.Equal(before.CreatedAt) { // launchTime has whole milliseconds
		ec2.Restart(ec2.Instances()[0].ID)
		after = onlyResource(t, q)
	}
	require.True(t, after.IsSameInstance(before))
}

func TestList_FindsTheBillingStepBehindDecorators(t *testing.T) {
	t.Parallel()
	const decorated = "type: hetzner\n    maxInstances: 2\n    price: {currency: USD}"
	entry := strings.Replace(cloud(t, "crawl/a").Provider("cloud"), "type: hetzner", decorated, 1)
	require.Equal(t, time.Hour, onlyResource(t, query(t, entry)).BillingStep)
}

// countChanges returns an entry whose endpoint counts the requests that are not reads.
func countChanges(t *testing.T, entry string) (string, *atomic.Int32) {
	t.Helper()
	origin := regexp.MustCompile(`http://127\.0\.0\.1:\d+`).FindString(entry)
	backend, err := url.Parse(origin)
	require.NoError(t, err)
	changes := new(atomic.Int32)
	proxy := httputil.NewSingleHostReverseProxy(backend)
	counter := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		if r.Method != http.MethodGet && !bytes.Contains(body, []byte("Action=Describe")) { // EC2 posts its reads
			changes.Add(1)
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(counter.Close)
	return strings.ReplaceAll(entry, origin, counter.URL), changes
}

func TestAfterStop_DoesNotRuleOutAPendingCreate(t *testing.T) {
	t.Parallel()
	l := inventory.Listing{Backends: []inventory.Backend{{Pending: []string{"proxy-a"}}}}
	require.NoError(t, l.Err())
	require.Regexp(t, "may still be running.* have not finished: proxy-a", l.AfterStop())
}

func TestList_AsksForPricesOnlyOnRequest(t *testing.T) {
	t.Parallel()
	q := query(t, cloud(t, "crawl/a").Provider("cloud"))
	require.Equal(t, ", and billed if they are in a cloud", inventory.Billing(q.List(t.Context()).Resources))
	q.Quotes = true
	require.Regexp(t, `^, and billed about 0\.\d\d EUR a day$`, inventory.Billing(q.List(t.Context()).Resources))
}

func TestList_HasThePricesOfTheProvidersFile(t *testing.T) {
	t.Parallel()
	entry := cloud(t, "crawl/a").Provider("cloud")
	const block = "price: {currency: USD, instance: 26.765, address: 3.65}"
	entry = strings.Replace(entry, "type: hetzner", "type: hetzner\n    "+block, 1)
	require.Equal(t, ", and billed about 1.00 USD a day", inventory.Billing(query(t, entry).List(t.Context()).Resources))
}

func TestAfterStop_SaysWhatIsBilledPerDay(t *testing.T) {
	t.Parallel()
	vm := inventory.Resource{
		Instance: providers.Instance{ID: "zones/a/instances/b", Owner: "default/x\x1b[2J"},
		Provider: registry.Entry{Name: "gcp"},
		Prices: price.Table{
			Currency: "USD", Other: providers.Price{Instance: new(26.765), Address: new(3.65)},
			Types: []providers.Price{{MachineType: "large", Instance: new(300.515), Address: new(3.65)}},
		},
	}
	large := vm
	large.SpecMark = `{"placement": {"machineType": "large"}}`
	text := inventory.Listing{Resources: []inventory.Resource{vm, large}}.AfterStop()
	require.Regexp(t, `(?s)billed about 11.00 USD a day:.*gcp +zones/a/instances/b +default/x.*"egressfleet down"`, text)
	require.NotContains(t, text, "\x1b")

	vm.Prices = price.Free()
	require.NotContains(t, inventory.Listing{Resources: []inventory.Resource{vm}}.AfterStop(), "billed")
}

func TestAfterStop_NamesTheFolderInWhichToRunDown(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	listing := inventory.Listing{Resources: []inventory.Resource{{}}}
	require.Contains(t, listing.AfterStop(),
		"In "+dir+`, "egressfleet up" starts the fleet again, and "egressfleet down" deletes`)
}

func TestIsSameInstance_NeedsTheSameIDOwnerAndType(t *testing.T) {
	t.Parallel()
	resource := func(providerType, id, uid string) inventory.Resource {
		return inventory.Resource{
			Instance: providers.Instance{ID: id, UID: uid}, Provider: registry.Entry{Type: providerType}, HasAllocatedID: true,
		}
	}
	r := resource("aws", "1", "a")
	require.True(t, r.IsSameInstance(resource("aws", "1", "a")))
	require.False(t, r.IsSameInstance(resource("aws", "2", "a")))
	require.False(t, r.IsSameInstance(resource("aws", "1", "b")))
	require.False(t, r.IsSameInstance(resource("hetzner", "1", "a")))
}
