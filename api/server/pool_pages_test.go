package server_test

import (
	"html"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/server"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

const shopPage, newPoolPage = "/pools/default/shop", "/pools/new"

// newPoolPageFixture has the Pools default/shop and crawl/gold, and a member of the missing Pool
// default/lost. Only crawl/gold has the label tier=gold.
func newPoolPageFixture(t *testing.T) *fixture {
	t.Helper()
	gold, goldMember := readyPool("crawl", "gold"), memberOf("crawl", "gold")
	gold.Spec.Template.Labels = map[string]string{"tier": "gold"}
	goldMember.Metadata.Labels = gold.Spec.Template.Labels
	shop := readyPool("default", "shop")
	shop.Spec.Template.Spec.CloudInit = v1.CloudInit{Inline: sentinel}
	shop.Spec.Template.Spec.AuthRef = &v1.SecretRef{Name: "shop", Key: "login"}
	lost := memberOf("default", "lost")
	lost.Status.Since = epoch.AddDate(0, 0, -1)
	s := newAuthFixture(t, memberOf("default", "shop"), lost, goldMember)
	s.fleet.putPools(shop, gold)
	s.restart(t, s.fleet, server.Options{
		GatewayURL: &url.URL{Scheme: "https", Host: "[::]:8888"}, Statistics: sampleGateway(),
	})
	return s
}

// restart replaces the server with one that has the given backend and page options.
func (s *fixture) restart(t *testing.T, backend server.Fleet, opts server.Options) {
	t.Helper()
	opts.Keys, opts.Clock, opts.Logger = s.keys, s.clock, slog.New(slog.NewJSONHandler(s.log, nil))
	s.server = newServer(backend, opts)
	s.server.Refresh(t.Context())
}

func (s *fixture) view(t *testing.T, who, target string) string {
	t.Helper()
	resp := s.do(t, "GET", target, "", session(who)...)
	require.Equal(t, http.StatusOK, resp.Code, resp.Body)
	return resp.Body.String()
}

func (s *fixture) submit(t *testing.T, who, target, body string) *httptest.ResponseRecorder {
	t.Helper()
	return s.do(t, "POST", target, body, slices.Concat(form, session(who))...)
}

// poolForm returns a valid form with the given query parameters replaced.
func poolForm(t *testing.T, changes string) string {
	t.Helper()
	values, err := url.ParseQuery(changes + "&key=K&name=news&namespace=default&replicas=2&provider=gcp&port=3128" +
		"&withoutSecrets=yes")
	require.NoError(t, err)
	return values.Encode() // the first value counts
}

func TestPoolPage_ShowsPoolsAndGateway(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	overview, own := s.view(t, "viewer", "/"), s.view(t, "viewer", shopPage)
	for _, want := range []string{
		`id="pool-default.shop"`, `id="pool-crawl.gold"`, "Pool lost is missing", "<h2>Requests</h2>",
		`data-copy="https://any:$TOKEN@127.0.0.1:8888"`,
	} {
		require.Contains(t, overview, want)
	}
	for _, want := range []string{
		`id="p-default.shop-1"`, "from 0 to 1", "EnoughReady", "Your token is read-only",
		`data-copy="https://pool-shop,namespace-default:$TOKEN@127.0.0.1:8888"`,
	} {
		require.Contains(t, own, want)
	}
	require.NotContains(t, own, "lost-1")
	require.NotContains(t, overview, newPoolPage)
	require.Equal(t, 1, strings.Count(s.view(t, "viewer", "/?pool=shop"), `<tr id="p-`))
	for _, target := range []string{"/", shopPage, shopPage + "/rotate", shopPage + "/delete", newPoolPage} {
		require.NotRegexp(t, sentinel+`|s3cret|<style|\sstyle=|<script>|\son[a-z]+=`, s.view(t, "editor", target), target)
	}
	gone := s.do(t, "GET", "/pools/default/lost", "", session("viewer")...)
	require.Equal(t, http.StatusNotFound, gone.Code)
	require.Contains(t, gone.Body.String(), "<h1")
}

func TestPoolPage_OmitsWhatProcessLacks(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	s.restart(t, s.fleet, server.Options{})
	require.NotRegexp(t, "data-copy|<h2>Requests", s.view(t, "editor", "/"))
	require.Contains(t, s.view(t, "editor", shopPage), "This process runs no gateway")

	s.fleet.set(func(f *fakeFleet) { f.listErr = fleet.ErrUnavailable })
	s.restart(t, s.fleet, server.Options{})
	require.Contains(t, s.view(t, "editor", "/"), "The Pools have not loaded yet")
	require.NotContains(t, s.view(t, "editor", "/"), "is missing")
}

func TestPoolPage_EnforcesToken(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for who, status := range map[string]int{"crawl-only": http.StatusForbidden, "gold-only": http.StatusNotFound} {
		overview := s.view(t, who, "/")
		require.Contains(t, overview, `id="pool-crawl.gold"`, who)
		require.Contains(t, overview, "only your token's traffic", who)
		require.NotRegexp(t, "pool-default|lost|value=\"shop\"|14 GB", overview, who)
		for _, target := range []string{shopPage, shopPage + "/rotate", shopPage + "/delete"} {
			require.Equal(t, status, s.do(t, "GET", target, "", session(who)...).Code, "%s %s", who, target)
		}
		for _, action := range []string{"/scale", "/rotate", "/delete"} {
			require.Equal(t, status, s.submit(t, who, shopPage+action, "key=K&sure=yes&replicas=2").Code, "%s %s", who, action)
		}
	}
	for _, target := range []string{newPoolPage, shopPage + "/scale", shopPage + "/rotate", shopPage + "/delete"} {
		body := poolForm(t, "sure=yes")
		require.Equal(t, http.StatusForbidden, s.submit(t, "viewer", target, body).Code, target)
		for _, origin := range [][]string{{"Sec-Fetch-Site", "cross-site"}, nil} {
			headers := slices.Concat(form[:2], origin, authAs("editor"))
			require.Equal(t, http.StatusForbidden, s.do(t, "POST", target, body, headers...).Code, target)
		}
	}
	require.Empty(t, s.fleet.ids, "nothing was written")
	require.Contains(t, s.do(t, "GET", shopPage, "").Body.String(), `name="next" value="`+shopPage+`"`)
}

func TestPoolPage_FormsCallOperationsAndAreAudited(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	require.Equal(t, http.StatusBadRequest, s.submit(t, "editor", shopPage+"/delete", "").Code, "not confirmed")
	for _, action := range []string{"scale", "rotate", "delete"} {
		resp := s.submit(t, "editor", shopPage+"/"+action, "key=KEY&replicas=5&reason=why&sure=yes")
		require.Equal(t, shopPage+"?done="+action, resp.Header().Get("Location"), resp.Body)
		require.Contains(t, s.log.String(), `"who":"editor","method":"POST","route":"/pools/:namespace/:name/`+action+
			`","namespace":"default","name":"shop","status":303`)
	}
	require.Equal(t, []string{"scale: 5", "rotate: why", "delete force=false skipCleanup=false: why"}, s.fleet.actions)
	require.Regexp(t, "^KEY-", s.fleet.ids[1])

	resp := s.submit(t, "editor", newPoolPage, poolForm(t, ""))
	require.Equal(t, "/pools/default/news?done=create", resp.Header().Get("Location"), resp.Body)
	require.Contains(t, s.log.String(), `"route":"/pools/new","namespace":"default","name":"news","status":303`)
	require.Contains(t, s.view(t, "editor", "/"), `id="pool-default.news"`, "it shows before the next refresh")
}

func TestPoolPage_ShowsErrorAtField(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	invalid := regexp.MustCompile(`<p id="(\w+)-note" class="invalid" role="alert">([^<]*)`)
	long := strings.Repeat("x", 300)
	for _, c := range []struct {
		who, changes string
		status       int
		want         string
	}{
		{"editor", "name=", 422, "Name is required"},
		{"editor", "name=Shop", 422, `Name: "Shop" is not a DNS label`},
		{"editor", "name=" + long[:60], 422, "has 60 characters"},
		{"editor", "name=shop", 409, `Name: "shop" already exists`},
		{"editor", "namespace=", 422, "Namespace is required"},
		{"editor", "replicas=", 422, "Replicas is not a whole number"},
		{"editor", "replicas=1001", 422, `Replicas: "1001" is out of range`},
		{"editor", "provider=", 422, "Provider is required"},
		{"editor", "port=http", 422, `Port: "http" is not a whole number`},
		{"editor", "port=70000", 422, `Port: "70000"`},
		{"editor", "maxAge=5s", 422, `Maximum age: "5s" is out of range`},
		{"editor", "idleAfter=soon", 422, `Idle after: "soon"`},
		{"editor", "labels=team", 422, `Labels: "team" is not KEY=VALUE`},
		{"editor", "labels=a%3D1,a%3D2", 422, `Labels: "a" appears twice`},
		{"editor", "labels=team%3D<b>", 422, `Labels: "<b>" is not a label value`},
		{"editor", "zone=" + long, 422, "Zone"},
		{"editor", "maxSurge=0", 422, `Maximum surge: "0"`},
		{"editor", "maxUnavailable=most", 422, `Maximum unavailable: "most"`},
		{"editor", "minReady=30", 422, `Minimum ready time: "30" is not a duration`},
		{"editor", "minReady=2h&maxAge=1h", 422, `Minimum ready time: "2h" is not less than`},
		{"editor", "authRef=ann:plum", 422, "Login secret is not a reference"},
		{"editor", "cloudInit=other/init/squid", 422, `Cloud-init secret: "other"`},
		{"crawl-only", "", 403, `Namespace: "default" is not allowed`},
		{"gold-only", "", 403, `Labels: "tier=gold" is the selector`},
		{"gold-only", "name=shop&labels=tier%3Dgold", 403, `Name: "shop" exists outside the selector`},
	} {
		resp := s.submit(t, c.who, newPoolPage, poolForm(t, c.changes))
		require.Equal(t, c.status, resp.Code, c)
		found := invalid.FindAllStringSubmatch(resp.Body.String(), -1)
		require.Len(t, found, 1, c)
		require.Contains(t, html.UnescapeString(found[0][2]), c.want)
		require.Regexp(t, `id="replicas" name="replicas" value="(2|1001|)"`, resp.Body.String(), "values are kept")
	}
	require.Contains(t, s.submit(t, "editor", newPoolPage, poolForm(t, "maxSurge=x")).Body.String(), `class="more" open`)
	require.Contains(t, s.log.String(), `"name":"shop","status":409,"problem":"conflict"`)

	resp := s.submit(t, "editor", shopPage+"/scale", "key=K&replicas=many")
	require.Equal(t, http.StatusUnprocessableEntity, resp.Code)
	require.Equal(t, "replicas", invalid.FindStringSubmatch(resp.Body.String())[1])
	require.Empty(t, s.fleet.ids, "nothing was written")
}

func TestPoolPage_StartsOnlyFromVisiblePools(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	require.Regexp(t, `(?s)cloud-init of default/shop is inline.*name="authRef" value="shop/login".*<details`,
		s.view(t, "editor", newPoolPage+"?from=default/shop"))
	require.NotContains(t, s.view(t, "editor", newPoolPage+"?from=crawl/gold"), "shop/login")
	for _, who := range []string{"crawl-only", "gold-only"} {
		require.NotRegexp(t, "default/shop|shop/login", s.view(t, who, newPoolPage+"?from=default/shop"), who)
		refused := s.submit(t, who, newPoolPage, poolForm(t, "withoutSecrets=&cloudInit=a/b&from=default/shop"))
		require.NotRegexp(t, "default/shop|shop/login", refused.Body.String(), who)
	}
}

func TestPoolPage_NeverOmitsASecretSilently(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	for secrets, want := range map[string]string{
		"authRef=a/b&tls=a/b":       "Cloud-init secret is empty, so the VMs would run no proxy",
		"cloudInit=a/b&tls=a/b":     "Login secret is empty, so the proxies would have no login; start from the Pool",
		"cloudInit=a/b&authRef=a/b": "Certificate secret is empty",
	} {
		resp := s.submit(t, "editor", newPoolPage, poolForm(t, "withoutSecrets=&"+secrets))
		require.Equal(t, http.StatusUnprocessableEntity, resp.Code)
		require.Contains(t, resp.Body.String(), want)
	}
	require.Empty(t, s.fleet.ids, "nothing was written")

	resp := s.submit(t, "editor", newPoolPage, poolForm(t, "withoutSecrets=&cloudInit=a/b&authRef=a/b&tls=a/b"))
	require.Equal(t, http.StatusSeeOther, resp.Code, resp.Body)

	s.restart(t, s.fleet, server.Options{Providers: func() (v1.ProviderList, bool) {
		return v1.ProviderList{Items: []v1.Provider{{Name: "gcp", Type: "local"}}}, true
	}})
	resp = s.submit(t, "editor", newPoolPage, poolForm(t, "withoutSecrets=&name=local&authRef=a/b"))
	require.Equal(t, http.StatusSeeOther, resp.Code, "a provider without VMs needs only the login: %s", resp.Body)
}

func TestPoolPage_KeepsFormDuringOutage(t *testing.T) {
	t.Parallel()
	s := newPoolPageFixture(t)
	s.fleet.set(func(f *fakeFleet) { f.fail = fleet.ErrUnavailable })
	resp := s.submit(t, "editor", newPoolPage, poolForm(t, ""))
	require.Equal(t, http.StatusServiceUnavailable, resp.Code)
	for _, want := range []string{"Temporal cannot be reached", `name="key" value="K"`, `value="news"`} {
		require.Contains(t, resp.Body.String(), want)
	}
}
