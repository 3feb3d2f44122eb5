//go:build tools

package run

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

// stores is a site on which one URL has a price for each store. A request names its store in a cookie, a header or its
// body, or has chosen it earlier in its session.
type stores struct {
	choices []string // by session
	// lostPrice fails once, such as "/2 north".
	lostPrice string
}

func (s *stores) serve(w http.ResponseWriter, req *http.Request, v testsite.Visit) {
	body, _ := io.ReadAll(req.Body)
	session, err := strconv.Atoi(cookieValue(req, "session"))
	hasSession := err == nil

	if v.Path == "/choose" || v.Path == "/login" {
		if !hasSession {
			session = len(s.choices)
			s.choices = append(s.choices, "")
			http.SetCookie(w, &http.Cookie{Name: "session", Value: strconv.Itoa(session)})
		}
		s.choices[session] = cmp.Or(req.URL.RawQuery, string(body))
		return
	}

	store := cmp.Or(cookieValue(req, "store"), req.Header.Get("X-Store"), string(body))
	if store == "" && hasSession {
		store = s.choices[session]
	}
	price := v.Path + " " + store
	if price == s.lostPrice {
		s.lostPrice = ""
		w.WriteHeader(http.StatusInternalServerError)
		return
	}
	_, _ = fmt.Fprintln(w, price)
}

func cookieValue(req *http.Request, name string) string {
	if cookie, err := req.Cookie(name); err == nil {
		return cookie.Value
	}
	return ""
}

// storeCrawler defines the words of a storeCrawl. It begins without cookies.
const storeCrawler = `
	forget() { rm -f jar; }
	visit() { get "$@" -b jar -c jar; }
	login() { visit /login -d ann; }
	choose() { visit /choose -d $1; }
	prices() { for page; do visit /$page; done; }
	every_way() { get /1 -b store=$1; get /1 -H "X-Store: $1"; get /1 -d $1; forget; choose $1; prices 1; }
	forget
`

// storeCrawl has the shell commands of two runs.
type storeCrawl struct {
	first     string
	lostPrice string // in the first run
	second    string // by default like the first
	// wantRequests is what the site gets in the second run. It is 0 if the run may ask for everything again.
	wantRequests int
}

func TestResume_GivesEachStoreItsOwnPrices(t *testing.T) {
	t.Parallel()
	f := startResumeFleet(t)
	const inOneSession = "login; choose north; prices 1 2 3; choose south; prices 1 2 3"
	for name, crawl := range map[string]storeCrawl{
		"every way, in the other order": {
			first:        "every_way north",
			second:       "every_way south; every_way north",
			wantRequests: 5,
		},
		"a session for each store, with a lost page": {
			first:        "choose north; prices 1 2 3; forget; choose south; prices 1 2 3",
			lostPrice:    "/2 north",
			wantRequests: 1,
		},
		"a login and one store, with a lost page": {
			first:        "login; choose north; prices 1 2 3",
			lostPrice:    "/2 north",
			wantRequests: 1,
		},
		"one session, with a lost page":            {first: inOneSession, lostPrice: "/2 north"},
		"one session, stopped in the first store":  {first: "login; choose north; prices 1 2", second: inOneSession},
		"one session, stopped in the second store": {first: strings.TrimSuffix(inOneSession, " 2 3"), second: inOneSession},
		"one session, in the other order": {
			first:  "login; choose north; prices 1 2 3",
			second: "login; choose south; prices 1 2 3; choose north; prices 1 2 3",
		},
		"one session, with both stores in the other order": {
			first:  inOneSession,
			second: "login; choose south; prices 1 2 3; choose north; prices 1 2 3",
		},
		"one session without a login, in the other order": {
			first:  "choose north; prices 1 2 3",
			second: "choose south; prices 1 2 3; choose north; prices 1 2 3",
		},
		"one session without a login, with a lost page": {
			first:     "choose north; prices 1 2 3; choose south; prices 1 2 3",
			lostPrice: "/2 north",
		},
		"one session, with a lost page, stopped just after the second choice": {
			first:     "login; choose north; prices 1 2 3; choose south",
			lostPrice: "/2 north",
			second:    inOneSession,
		},
		"one session, with a lost page, and other pages in each store": {
			first:     "login; choose north; prices 1 2; choose south; prices 3 4",
			lostPrice: "/2 north",
		},
		"one session, whose only page is lost": {
			first:     "login; choose north; prices 1; choose south; prices 1",
			lostPrice: "/1 north",
		},
		"one session, chosen by a link, with a lost page": {
			first:     "login; visit '/choose?north'; prices 1 2 3; visit '/choose?south'; prices 1 2 3",
			lostPrice: "/2 north",
		},
		"one session, with another second store": {
			first:  "login; choose north; prices 1 2; choose south; prices 3 4",
			second: "login; choose north; prices 1 2; choose west; prices 3 4",
		},
	} {
		f.subtest(name, func(_ *testing.T, f *folder) { crawl.requireRightPrices(f) })
	}
}

func (c storeCrawl) requireRightPrices(f *folder) {
	t := f.T
	second := storeCrawler + cmp.Or(c.second, c.first)
	want := f.runAndFail(testsite.StartOwn(t, new(stores).serve), second)
	require.Contains(t, want, "/1 north")

	site := testsite.StartOwn(t, (&stores{lostPrice: c.lostPrice}).serve)
	f.runAndFail(site, storeCrawler+c.first)
	before := site.VisitCount()
	require.Equal(t, want, f.runAndFail(site, second))
	if c.wantRequests != 0 {
		require.Len(t, site.VisitsSince(before), c.wantRequests)
	}
}
