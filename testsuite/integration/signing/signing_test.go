//go:build tools

package signing

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

var bothVerifiers = []string{"http-message-signatures", "web-bot-auth"}

// startChain starts one of crawler.VerifyingClients, with only the proxy setting and the CA.
func (f *signingFleet) startChain(name, chain string) *crawler.Crawler {
	f.T.Helper()
	i := slices.IndexFunc(crawler.VerifyingClients, func(c crawler.Client) bool { return c.Name == name })
	c := &crawler.Crawler{Client: crawler.VerifyingClients[i]}
	c.Chains = 1
	trusted := f.Path("ca.crt")
	if c.Trust == crawler.BrowserHome {
		trusted = crawler.NewBrowserHome(f.T, trusted)
	}
	c.Start(f.T, f.clients, f.signingProxy(), []string{chain}, c.Trust+"="+trusted)
	return c
}

// distinct returns the different values of a field.
func distinct(visits []signedVisit, field func(signedVisit) string) (values []string) {
	for _, v := range visits {
		values = append(values, field(v))
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func visitExit(v signedVisit) string { return v.Exit }

func visitPath(v signedVisit) string { return v.Path }

// requireVerified requires that both libraries accepted each request, and that no nonce was used twice.
func requireVerified(t *testing.T, visits []signedVisit) {
	t.Helper()
	require.NotEmpty(t, visits)
	for _, v := range visits {
		require.Equal(t, bothVerifiers, v.VerifiedBy, "%+v", v)
	}
	require.Len(t, distinct(visits, func(v signedVisit) string { return v.Nonce }), len(visits), "nonces")
}

func TestSigning_ClientsAreVerifiedWhilePoolRotates(t *testing.T) {
	t.Parallel()
	f := startSigningFleet(t)
	site := f.startVerifyingSite("sign: true")
	chains := []string{"/chain/curl", "/chain/chromium", "/chain/scrapy", "/chain/middleware"}
	crawlers := []*crawler.Crawler{
		f.startChain("curl", site.url()+chains[0]),
		f.startChain("Playwright", site.url()+chains[1]),
	}
	spiders := []crawler.Spider{
		crawler.StartSpider(t, crawler.SystemPython, crawler.WithoutMiddleware(f.signingProxy()), site.url()+chains[2]+"/0"),
		crawler.StartSpider(t, crawler.SystemPython, crawler.WithMiddleware(f.signingProxy()), site.url()+chains[3]+"/0"),
	}
	waitForExits := func(n int) {
		for _, chain := range chains {
			site.WaitUntil(func() bool {
				requireNoRefusal(t, site)
				return len(distinct(site.visits(chain), visitExit)) >= n
			})
		}
	}
	waitForExits(signingReplicas)
	f.CLI("rotate", "default", "--wait")
	waitForExits(2 * signingReplicas)

	site.endChains()
	for _, c := range crawlers {
		c.RequireFinished(t)
	}
	for _, s := range spiders {
		pages := s.Pages()
		require.Equal(t, "last", pages[len(pages)-1].Body)
		require.NotContains(t, s.Log.String(), "retry/count")
	}
	requireVerified(t, site.finalVisits())
	for _, chain := range chains {
		visits := site.visits(chain)
		require.Len(t, distinct(visits, visitPath), len(visits), "%s: pages were requested twice", chain)
		t.Logf("%s: pages=%d exits=%d", chain, len(visits), len(distinct(visits, visitExit)))
	}
}

// requireNoRefusal ends a wait for a crawl that has already failed.
func requireNoRefusal(t *testing.T, site verifyingSite) {
	t.Helper()
	for _, v := range site.visits("") {
		require.Empty(t, v.Errors, "%+v", v)
	}
}

// requireStatus makes a request with curl, and returns the heads of the responses.
func requireStatus(t *testing.T, status int, proxy string, args ...string) string {
	t.Helper()
	out, err := crawler.Curl(t, proxy, append(args, "--write-out", "status=%{http_code}")...)
	require.NoError(t, err, out)
	require.Contains(t, out, fmt.Sprint("status=", status))
	return out
}

func TestSigning_SiteAcceptsEachFormAndNoAlteredRequest(t *testing.T) {
	t.Parallel()
	f := startSigningFleet(t)
	for _, c := range []struct {
		form, agent string
		verifiers   []string
	}{
		{"string", `"` + f.directory.url() + `"`, bothVerifiers},
		{"dictionary", `sig1="` + f.directory.url() + `"`, bothVerifiers[:1]},
		{"dictionary-url", `sig1="` + f.directory.url() + botauth.DirectoryPath + `"`, bothVerifiers[:1]},
	} {
		site := f.startVerifyingSite("sign: true, signatureAgent: " + c.form)
		for _, version := range []string{"--http1.1", "--http2"} {
			for _, method := range []string{http.MethodGet, http.MethodPost} {
				path := "/" + method + version + "/caf%C3%A9%2Fa?q=%20"
				out := requireStatus(t, http.StatusOK, f.signingProxy(), version, "--request", method, site.url()+path)
				require.Regexp(t, `(?i)proxy-status: .*; signed\r\n`, out)
				v := site.lastVisit(path)
				require.Equal(t, c.agent, v.Agent)
				require.Equal(t, c.verifiers, v.VerifiedBy)
			}
		}

		// The gateway leaves a client's own signature alone. The site keeps no nonces, so it accepts an exact copy.
		requireStatus(t, http.StatusOK, f.signingProxy(), site.url()+"/original")
		original := site.lastVisit("/original")
		sendCopy := func(status int, method, path string) {
			requireStatus(t, status, f.signingProxy(), "--header", "Signature-Agent: "+original.Agent,
				"--header", "Signature-Input: "+original.Input, "--header", "Signature: "+original.Signature,
				"--request", method, site.url()+path)
		}
		sendCopy(http.StatusOK, http.MethodGet, "/original")
		sendCopy(http.StatusUnauthorized, http.MethodPost, "/original")
		sendCopy(http.StatusUnauthorized, http.MethodGet, "/altered")
		altered := site.lastVisit("/altered")
		require.Equal(t, original.Signature, altered.Signature)
		require.Empty(t, altered.VerifiedBy)
	}
}

func TestSigning_KeyIsReplacedWithoutAFailedRequest(t *testing.T) {
	t.Parallel()
	f := startSigningFleet(t)
	site := f.startVerifyingSite("sign: true")
	c := f.startChain("curl", site.url()+"/chain")
	waitSignedBy := func(key botauth.Key) {
		first := len(site.visits(""))
		c.WaitUntil(func() bool {
			requireNoRefusal(t, site)
			return slices.ContainsFunc(site.visits("")[first:], func(v signedVisit) bool { return v.KeyID == key.ID })
		})
	}
	const applied = "applied the edited settings: gateway.identity"
	oldKey := f.readKey("identity.key")
	newKey := f.createKey("next.key")
	waitSignedBy(oldKey)

	f.EditSettings("[identity.key]", "[identity.key, next.key]", applied)
	f.publishKeys()
	waitSignedBy(oldKey)

	f.EditSettings("[identity.key, next.key]", "[next.key, identity.key]", applied)
	waitSignedBy(newKey)

	f.EditSettings("[next.key, identity.key]", "[next.key]", applied)
	f.publishKeys()
	waitSignedBy(newKey)

	site.endChains()
	c.RequireFinished(t)
	requireVerified(t, site.finalVisits())
}

// bannedSites returns the domain of each ban.
func (f *signingFleet) bannedSites() (domains []string) {
	var bans v1.BanList
	body := f.GetAsAdmin("http://" + f.GatewayAddress + "/v1/bans")
	require.NoError(f.T, json.Unmarshal([]byte(body), &bans), body)
	for _, ban := range bans.Items {
		domains = append(domains, ban.Domain)
	}
	return domains
}

func TestSigning_RefusedPageIsNotRepeatedAndBansNoExit(t *testing.T) {
	t.Parallel()
	const pages = 30
	f := startSigningFleet(t)
	withCurl := func(site verifyingSite) {
		out, err := crawler.Curl(t, f.signingProxy(), fmt.Sprintf("%s/banning/[1-%d]", site.url(), pages))
		require.NoError(t, err, out)
	}
	withScrapy := func(python string) func(verifyingSite) {
		return func(site verifyingSite) {
			settings := crawler.WithMiddleware(f.signingProxy()).With("RETRY_HTTP_CODES", []int{http.StatusForbidden})
			s := crawler.StartSpider(t, python, settings, testsite.PageURLs(site.url()+"/banning", pages)...)
			require.Len(t, s.Pages(), pages)
			require.NotContains(t, s.Log.String(), "egressfleet/reported/banned")
		}
	}
	for name, crawl := range map[string]func(verifyingSite){
		"curl":                 withCurl,
		"Debian's Scrapy":      withScrapy(crawler.SystemPython),
		"conda-forge's Scrapy": withScrapy(crawler.CondaPython),
	} {
		site := f.startVerifyingSite("sign: true")
		crawl(site)
		visits := site.finalVisits()
		requireVerified(t, visits)
		require.Equal(t, http.StatusForbidden, visits[0].Status, name)
		require.Len(t, distinct(visits, visitPath), pages, name)
		require.Len(t, visits, pages, "%s: pages were requested twice", name)
		require.Empty(t, f.bannedSites(), name)
	}

	// Without signatures, the same site and the same inherited rule do cause both.
	site := f.startVerifyingSite("sign: false")
	withCurl(site)
	require.Greater(t, len(site.finalVisits()), pages)
	require.Equal(t, []string{site.ip}, f.bannedSites())
}

func TestSigning_StatusReportsUnsignedTraffic(t *testing.T) {
	t.Parallel()
	f := startSigningFleet(t)
	for _, proxy := range []string{f.proxy("pool-default", "sign"), f.proxy("pool-default,tls-intercept", "gateway")} {
		site := f.startVerifyingSite("sign: true")
		requireStatus(t, http.StatusOK, f.signingProxy(), site.url()+"/signed")
		require.NotContains(t, fmt.Sprint(f.FleetStatus(t).Problems), site.ip)

		out := requireStatus(t, http.StatusUnauthorized, proxy, site.url()+"/unsigned")
		require.NotContains(t, out, "; signed")
		require.Empty(t, site.lastVisit("/unsigned").Signature)
		f.WaitProblem(v1.ProblemUnsignedTraffic, site.ip)
	}
}

func TestSigning_StatusAndDoctorWarnBeforeDirectoryExpires(t *testing.T) {
	t.Parallel()
	f := startSigningFleet(t)
	doctor := func() string {
		out, _ := f.TryRun("egressfleet", "doctor")
		require.NotRegexp(t, f.keyPattern(), out)
		return out
	}
	f.WaitProblems()

	// The command cannot backdate a signature, and a short one would expire during the test.
	const day = 24 * time.Hour
	identity := botauth.Identity{Origin: f.directory.url(), Keys: []botauth.Key{f.readKey("identity.key")}}
	headers, body := identity.Directory(time.Now().Add(-9*day), time.Now().Add(day))
	var location strings.Builder
	fmt.Fprintf(&location, "location / { default_type %s; return 200 '%s';\n", botauth.DirectoryType, body)
	for _, name := range []string{"Content-Digest", "Signature-Input", "Signature"} {
		fmt.Fprintf(&location, "add_header %s '%s';\n", name, headers.Get(name))
	}
	f.serveDirectory(location.String() + "}")
	site := f.startVerifyingSite("sign: true") // after an edit, the worker fetches the directory
	f.WaitProblem(v1.ProblemKeyDirectory, "expires on .*egressfleet identity directory")
	require.Regexp(t, "key directory.*expires on", doctor())
	requireStatus(t, http.StatusOK, f.signingProxy(), site.url())

	f.publishKeys()
	out := doctor()
	require.Contains(t, out, "key directory")
	require.NotContains(t, out, "expires on")
	f.EditSettings("sign: true", "sign: true, rate: 100", "applied the edited settings: gateway.sites")
	f.WaitProblems()
}
