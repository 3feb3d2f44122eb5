//go:build tools

package run

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/testexit"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// Each client gets half of its pages over plain HTTP/1.1, and half over HTTPS, which is HTTP/2 if the client can.
// This test is not parallel, for the reason of TestClients_GetEveryPagePolitely.
func TestResume_WorksWithEveryClient(t *testing.T) {
	f := newFolderWithClients(t)
	if f == nil {
		return
	}
	const host, pagesAtFirst, allPages = "resumed.invalid", 4, 6
	root := certificates.Node{}.Sign(t, certificates.Request{Name: "Root"})
	leaf := root.Sign(t, certificates.Request{Name: host})
	certificate := tls.Certificate{Certificate: [][]byte{leaf.Raw}, PrivateKey: leaf.Key}
	exit := testexit.StartSquid(t, testexit.SquidOptions{
		Config: fmt.Sprintf(squidConfig, "127.0.0.2"),
		Files:  map[string]string{"hosts": "127.0.0.1 " + host + "\n"},
	})
	f.Setenv("EGRESSFLEET_GATEWAY_INTERCEPT_SITE_CA", f.Write("site-root.pem", string(certificatePEM(root))))
	f.Run("egressfleet", "init", "--list", f.Write("list.txt", exit.URL))
	f.LiftLimits("egressfleet.yaml")
	f.StartFleet("up")

	all := everyClient()
	maps.Copy(all, browsers)
	for name, client := range all {
		f.subtest(name, func(t *testing.T, f *folder) {
			site := testsite.Start(t, testsite.Options{
				Answer: serveNumberedPage,
				Logs:   func(req *http.Request) bool { return strings.HasPrefix(req.URL.Path, "/pages/") },
				TLS:    testsite.WithHTTP2(certificate),
			})
			var urls, bodies []string
			wantVisits := map[string]int{}
			for page := range allPages {
				origin := []string{site.Plain.URL, site.Secure.URL}[page%2]
				path := fmt.Sprint("/pages/", page)
				urls = append(urls, strings.Replace(origin, site.IP, host, 1)+path)
				bodies = append(bodies, fmt.Sprint("page ", page))
				wantVisits[path] = 1
			}
			// aria2 would keep the files of its earlier run.
			const script = `rm -rf aria2; "$@" $(cat urls) >output && exit "$EXIT_CODE"`
			crawl := func(pages, exitCode int) summary {
				f.Write("urls", strings.Join(urls[:pages], "\n"))
				f.Setenv("EXIT_CODE", exitCode)
				s := f.start(slices.Concat(resumeFlags, []string{"--", "sh", "-c", script, "sh"}, client)...).awaitExit(exitCode)
				require.ElementsMatch(t, bodies[:pages], pageBody.FindAllString(f.Read("output"), -1))
				return s
			}

			crawl(pagesAtFirst, 99)
			resumed := crawl(allPages, 0)
			require.Equal(t, wantVisits, testsite.CountBy(site.Visits(), testsite.ByPath))
			require.GreaterOrEqual(t, resumed.Total.FromDisk, pagesAtFirst) // a browser also asks for an icon
			require.Empty(t, resumed.Warnings)
		})
	}
}

func serveNumberedPage(w http.ResponseWriter, _ *http.Request, v testsite.Visit) {
	page, isPage := strings.CutPrefix(v.Path, "/pages/")
	if !isPage {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", "text/html")
	_, _ = fmt.Fprintln(w, "page", page)
}
