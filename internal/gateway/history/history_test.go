package history

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// crawl is a history, and the worker of its latest run.
type crawl struct {
	*History
	t    *testing.T
	root string
	runs int
}

func newCrawl(t *testing.T) *crawl {
	c := &crawl{t: t, root: t.TempDir()}
	c.resume()
	return c
}

func (c *crawl) runDir() string { return filepath.Join(c.root, strconv.Itoa(c.runs)) }

// resume begins the next run.
func (c *crawl) resume() {
	c.runs++
	require.NoError(c.t, os.Mkdir(c.runDir(), 0o700))
	c.replaceWorker()
}

func (c *crawl) replaceWorker() {
	c.History = Open(c.runDir())
	c.t.Cleanup(c.Close)
}

// parseRequest takes a text such as "POST /choose north|Cookie: id=1", which has a body and one header.
func parseRequest(text string) *Request {
	lines := strings.Split(text, "|")
	words := append(strings.Fields(lines[0]), "")
	req := &http.Request{Method: words[0], Host: "shop.example", Header: http.Header{}}
	for _, line := range lines[1:] {
		name, value, _ := strings.Cut(line, ": ")
		req.Header.Add(name, value)
	}
	return NewRequest(&Asked{
		HTTP: req, URL: "https://shop.example" + words[1], Site: "shop.example", Route: req.Header.Get("Proxy-Connection"),
		Body: []byte(words[2]), HasLongBody: words[2] == "long", IsNoPage: words[1] == "/beacon",
	})
}

func (c *crawl) parseResponse(r *Request, text string) *http.Response {
	in := bufio.NewReader(strings.NewReader(text))
	resp, err := http1.ReadResponse(in, &http.Request{Method: r.method}, new(http1.InterimBudget))
	require.NoError(c.t, err)
	return resp
}

// saveRaw passes a response on as the gateway does.
func (c *crawl) saveRaw(request, response string) {
	r := parseRequest(request)
	resp := c.parseResponse(r, response)
	defer resp.Body.Close()
	saving := c.Save(r, resp)
	_, _ = io.Copy(io.Discard, resp.Body)
	saving.End()
}

// save takes an answer such as "ok|Set-Cookie: id=1", or one that begins with a status, such as "302 ok".
func (c *crawl) save(request, answer string) {
	body, headers, _ := strings.Cut(answer, "|")
	status := "200"
	if code, rest, hasStatus := strings.Cut(body, " "); hasStatus {
		status = code
		body = rest
	}
	head := fmt.Sprintf("HTTP/1.1 %s OK|Content-Length: %d|%s", status, len(body), cmp.Or(headers, "Server: shop"))
	c.saveRaw(request, strings.ReplaceAll(head, "|", "\r\n")+"\r\n\r\n"+body)
}

// fromSite is what ask returns for a request without a saved answer.
const fromSite = "(site)"

func (c *crawl) ask(request string) (body string) {
	resp := c.Take(parseRequest(request))
	if resp == nil {
		return fromSite
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(c.t, err)
	return string(text)
}

const lost = "(lost)"

// exchanges has lines such as "GET /a => price".
type exchanges []string

// checkResumed saves the first exchanges, and expects the second in the next run.
func checkResumed(t *testing.T, first, second exchanges) {
	t.Helper()
	c := newCrawl(t)
	for _, line := range first {
		request, answer, _ := strings.Cut(line, " => ")
		if answer == lost {
			c.NoteUnsaved(parseRequest(request))
		} else {
			c.save(request, answer)
		}
	}
	c.resume()
	var got exchanges
	for _, line := range second {
		request, _, _ := strings.Cut(line, " => ")
		got = append(got, request+" => "+c.ask(request))
	}
	require.Equal(t, second, got)
}

func TestTake_ComparesRequests(t *testing.T) {
	const (
		chrome  = "GET /a|User-Agent: Mozilla/5.0 Chrome/140"
		firefox = "GET /a|User-Agent: Mozilla/5.0 Firefox/140"
		form    = "POST /a x|Content-Type: multipart/form-data; boundary="
	)
	for _, row := range []struct {
		saved, asked string
		isSame       bool
	}{
		{"GET /a", "GET /a", true},
		{"GET /a", "GET /b", false},
		{"GET /a", "DELETE /a", false},
		{"POST /a north", "POST /a north", true},
		{"POST /a north", "POST /a south", false},
		{"POST /a long", "POST /a long", false},
		{form + "1", form + "2", true},
		{"GET /a|X-Store: 1|X-Page: 2", "GET /a|X-Page: 2|X-Store: 1", true},
		{"GET /a|X-Store: 1", "GET /a|X-Store: 2", false},
		{"GET /a|X-Store: ", "GET /a", false},
		{"GET /a|Range: bytes=0-9", "GET /a", false},
		{"GET /a|Proxy-Connection: region-de", "GET /a|Proxy-Connection: region-fr", false},
		{"GET /a|Referer: /b|Traceparent: 1|X-B3-Spanid: 1", "GET /a|Referer: /c|Traceparent: 2", true},
		{"GET /a|Cookie: a=1; b=2", "GET /a|Cookie: b=2|Cookie: a=1", true},
		{"GET /a|Cookie: a=1; a=2", "GET /a|Cookie: a=2; a=1", false},
		{`GET /a|Cookie: store={"id":"ü"}`, `GET /a|Cookie: store={"id":"ö"}`, false},
		{"GET /a|Cookie: a=1", "GET /a", false},
		{"GET /a", "GET /a|If-Modified-Since: Sunday", true},
		{"PUT /a", "PUT /a|If-None-Match: *", false},

		{chrome + "|Accept: text/html,*/*|Sec-Ch-Ua: 1|Dnt: 1", firefox + "|Accept: text/html|Sec-Fetch-User: ?1", true},
		{chrome + "|Accept: text/html", chrome + "|Accept: application/json", false},
		{chrome + "|Accept-Language: de", chrome + "|Accept-Language: fr", false},
		{chrome, chrome + " Mobile", false},
		{chrome, "GET /a|User-Agent: Mozilla/5.0 (compatible; ShopBot)", false},
		{"GET /a|User-Agent: ShopApp/1", "GET /a|User-Agent: ShopApp/2", false},
		{"GET /a|Accept: a/b,c/d", "GET /a|Accept: a/b,e/f", false},
	} {
		c := newCrawl(t)
		c.save(row.saved, "saved")
		c.resume()
		require.Equal(t, row.isSame, c.ask(row.asked) == "saved", "%s, and then %s", row.saved, row.asked)
	}
}

func TestTake_GivesOnlyAnAnswerThatTheClientCanUse(t *testing.T) {
	const browser = "|User-Agent: Mozilla/5.0|Accept-Encoding: "
	checkResumed(t, exchanges{
		"GET /a" + browser + "gzip, zstd => a|Content-Encoding: gzip",
		"GET /b" + browser + "gzip, zstd => b|Content-Encoding: zstd",
		"GET /c => c|Content-Encoding: gzip",
		"GET /d|If-None-Match: 1 => 304 ",
		"GET /e|If-None-Match: 1 => 304 ",
	}, exchanges{
		"GET /a" + browser + "br, gzip => a",
		"GET /b" + browser + "br, gzip => (site)",
		"GET /c => c",
		"GET /d|If-None-Match: 1 => ",
		"GET /e => (site)",
	})
}

func TestTake_GivesEachAnswerOnceAndOldestFirst(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /job", "1")
	require.Equal(t, fromSite, c.ask("GET /job"), "in the run that has saved it")
	c.replaceWorker()
	require.Equal(t, fromSite, c.ask("GET /job"), "from the next worker of that run")
	c.save("GET /job", "2")
	for c.runs < 11 { // whose name sorts before "2"
		c.resume()
		c.save("GET /job", strconv.Itoa(c.runs+1))
	}

	c.resume()
	old := *c
	c.replaceWorker()
	for n := 1; n <= 12; n++ {
		worker := []*crawl{&old, c}[n%2] // they overlap during a restart
		require.Equal(t, strconv.Itoa(n), worker.ask("GET /job"))
	}
	require.Equal(t, fromSite, c.ask("GET /job"))

	c.resume()
	require.Equal(t, "1", c.ask("GET /job"))
}

func TestTake_LetsOnlyChangingCookiesDiffer(t *testing.T) {
	rolling := exchanges{
		"GET /1|Cookie: id=0; store=n => 1|Set-Cookie: id=1",
		"GET /2|Cookie: id=1; store=n => 2|Set-Cookie: id=2",
		"GET /3|Cookie: id=2; store=n => 3|Set-Cookie: id=3",
	}
	oneChange := func(request, answer string) exchanges {
		return exchanges{request + "|Cookie: id=0 => " + answer, "GET /a|Cookie: id=1 => a"}
	}
	isLenient := exchanges{"GET /a|Cookie: id=9 => a"}
	isStrict := exchanges{"GET /a|Cookie: id=9 => (site)", "GET /a|Cookie: id=1 => a"}

	for name, row := range map[string][2]exchanges{
		"a load balancer": {rolling, {
			"GET /3|Cookie: id=9; store=n => 3",
			"GET /2|Cookie: id=9; store=s => (site)",
			"GET /2|Cookie: store=n => 2",
		}},
		"too few changes": {rolling[:2], {"GET /1|Cookie: id=9; store=n => (site)"}},
		"a brief cookie":  {oneChange("GET /", "ok|Set-Cookie: id=1; Max-Age=3600"), isLenient},
		"a longer one":    {oneChange("GET /", "ok|Set-Cookie: id=1; Max-Age=3601"), isStrict},
		"a distant date":  {oneChange("GET /", "ok|Set-Cookie: id=1; Expires=Fri, 01 Jan 2100 00:00:00 GMT"), isStrict},
		"a deletion":      {oneChange("GET /", "ok|Set-Cookie: id=; Max-Age=0"), isStrict},
		"a login":         {oneChange("POST /", "ok|Set-Cookie: id=1; Max-Age=60"), isStrict},
		"a redirect":      {oneChange("GET /north", "302 ok|Set-Cookie: id=1; Max-Age=60"), isStrict},
		"the same value": {
			{
				`GET /1|Cookie: id="1" => 1|Set-Cookie: id="1"`, `GET /2|Cookie: id="1" => 2|Set-Cookie: id="1"`,
				`GET /3|Cookie: id="1" => 3|Set-Cookie: id="1"`, "GET /a|Cookie: id=1 => a",
			},
			isStrict,
		},
		"a start URL that is fetched twice": {
			append(rolling, "GET /1|Cookie: id=3; store=n => again"),
			{"GET /1|Cookie: id=9; store=n => (site)", "GET /2|Cookie: id=9; store=n => 2"},
		},
		"an encrypted session for each store": {
			append(rolling, "GET /2|Cookie: id=8; store=n => south"),
			{"GET /3|Cookie: id=9; store=n => (site)", "GET /3|Cookie: id=2; store=n => 3"},
		},
		"pages that are the same for all cookies": {
			append(rolling, "GET /1|Cookie: id=7; store=n => 1", "GET /2|Cookie: id=8; store=n => 2"),
			{"GET /3|Cookie: id=9; store=n => 3"},
		},
		"a login that is new": {rolling, {"POST /login south => (site)", "GET /3|Cookie: id=9; store=n => (site)"}},
	} {
		t.Run(name, func(t *testing.T) { checkResumed(t, row[0], row[1]) })
	}
}

func TestTake_AsksTheSiteIfASessionMayHoldAChoice(t *testing.T) {
	const id = "|Cookie: id=1 => "
	north := exchanges{"GET / => home", "POST /choose north" + id + "ok", "GET /a" + id + "north"}
	both := append(north, "POST /choose south"+id+"ok", "GET /a"+id+"south")

	for name, row := range map[string][2]exchanges{
		"one choice": {north, north},
		"another choice comes first": {north, {
			"POST /choose south" + id + "(site)", "GET /a" + id + "(site)", "POST /choose north" + id + "(site)",
			"GET / => (site)",
		}},
		"a form that is too long to compare": {north, {"POST /choose long" + id + "(site)", "GET /a" + id + "(site)"}},
		"a page of the first store is lost": {
			append(north, "GET /b"+id+lost, "GET /c"+id+lost, "GET /c"+id+"north", "POST /choose south"+id+"ok"),
			{"POST /choose north" + id + "(site)", "GET /a" + id + "(site)", "GET /b" + id + "(site)"},
		},
		"a page is lost before a link logs out": {
			append(north, "GET /b"+id+lost, "GET /logout"+id+"bye|Set-Cookie: id=; Max-Age=0"), {"GET / => (site)"},
		},
		"the pages are forms": {
			{"POST /a" + id + "north", "POST /b" + id + "north", "POST /a" + id + "south", "POST /b" + id + "south"},
			{"POST /a" + id + "(site)"},
		},
		"a page of the last store is lost": {append(north, "GET /b"+id+lost), append(north, "GET /b"+id+"(site)")},
		"a lost page is retried": {
			append(north, "GET /b"+id+lost, "GET /b"+id+"north", "POST /choose south"+id+"ok"), north,
		},
		"a page without cookies is lost": {append(north, "GET /b => "+lost, "POST /choose south"+id+"ok"), north},
		"two choices in their order":     {both, both},
		"two choices in the other order": {both, {"POST /choose south" + id + "(site)", "GET /a" + id + "(site)"}},
		"a third in place of the second": {both, append(north, "POST /choose west"+id+"(site)", "GET /a"+id+"(site)")},
		"a page that is polled":          {append(north, "GET /a"+id+"later"), north},
		"a login that keeps its cookie": {
			{"GET /a" + id + "visitor", "POST /login" + id + "ok", "GET /a" + id + "member"},
			{"GET /a" + id + "visitor", "POST /login" + id + "ok", "GET /a" + id + "member"},
		},
		"a search with a lost page, in another order": {
			{"POST /search?p=1" + id + "1", "POST /search?p=3" + id + "3", "POST /search?p=4" + id + "4"},
			{"POST /search?p=4" + id + "4", "POST /search?p=2" + id + "(site)", "POST /search?p=1" + id + "1"},
		},
		"a search whose next page precedes the last results": {
			{"POST /search?p=1" + id + "1", "GET /a" + id + "a"},
			{"POST /search?p=1" + id + "1", "POST /search?p=2" + id + "(site)", "GET /a" + id + "a"},
		},
		"an image that is lost": {append(north, "GET /beacon"+id+lost, "POST /choose south"+id+"ok"), north},
		"a browser's beacon":    {north, {"POST /beacon now" + id + "(site)", "GET /a" + id + "north"}},
		"a session of its own": {
			{"POST /choose north => ok|Set-Cookie: id=1", "GET /a" + id + "north"},
			{"POST /choose south => (site)", "GET /a|Cookie: id=2 => (site)", "GET /a" + id + "north"},
		},
	} {
		t.Run(name, func(t *testing.T) { checkResumed(t, row[0], row[1]) })
	}
}

func TestTake_AsksTheSiteIfManyPagesChangeWithinASession(t *testing.T) {
	for pages, want := range map[int]string{20: fromSite, 21: "north"} {
		c := newCrawl(t)
		for page := range pages {
			c.save(fmt.Sprintf("GET /%d|Cookie: id=1", page), "north")
		}
		c.save("GET /beacon|Cookie: id=1", "image")
		c.save("GET /0|Cookie: id=1", "south")
		c.save("GET /1|Cookie: id=1", "south")
		c.resume()
		require.Equal(t, want, c.ask("GET /2|Cookie: id=1"), pages)
	}
}

func TestTake_NeedsEqualCookiesOnceAnotherSessionBegins(t *testing.T) {
	for hasExpired, want := range map[bool]string{false: fromSite, true: "b"} {
		c := newCrawl(t)
		c.save("GET /", "home|Set-Cookie: id=1; Max-Age=60")
		c.save("GET /a|Cookie: id=1", "a")
		c.save("GET /b|Cookie: id=1", "b")
		c.save("GET /c|Cookie: id=1", "c")
		c.resume()
		c.save("GET /new|Cookie: id=1", "new|Set-Cookie: id=2")
		require.Equal(t, "c", c.ask("GET /c|Cookie: id=2"))
		if hasExpired {
			require.Equal(t, "a", c.ask("GET /a"))
		}
		c.save("GET /south", "302 ok|Set-Cookie: id=3")
		require.Equal(t, want, c.ask("GET /b|Cookie: id=3"))
	}
}

func TestTake_WarnsOfAnswersThatAreSetAsideAndResumesFromTheNewOnes(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /", "old")
	c.NoteUnsaved(parseRequest("GET /a|Cookie: id=1"))
	c.save("POST /logout|Cookie: id=1", "bye")

	c.resume()
	require.Equal(t, fromSite, c.ask("GET /new"))
	require.Empty(t, c.TakeWarnings())
	for range 2 {
		require.Equal(t, fromSite, c.ask("GET /"))
	}
	require.Len(t, c.TakeWarnings(), 1)
	c.save("GET /", "new")
	c.replaceWorker()
	require.Equal(t, fromSite, c.ask("GET /a"))

	c.resume()
	require.Equal(t, "new", c.ask("GET /"))
	require.Empty(t, c.TakeWarnings())
}

func TestOpen_KnowsThatThePreviousWorkerMayHaveBegunASession(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /", "home|Set-Cookie: id=1; Max-Age=60")
	c.save("GET /a|Cookie: id=1", "north")
	c.resume()
	c.save("GET /south", "302 ok|Set-Cookie: id=2")
	c.replaceWorker()
	require.Equal(t, fromSite, c.ask("GET /a|Cookie: id=2"))
	require.Equal(t, "north", c.ask("GET /a|Cookie: id=1"))
}

func TestOpen_KnowsTheFormsThatThePreviousWorkerHasSent(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /a|Cookie: id=1", "north")
	c.resume()
	c.save("POST /choose south|Cookie: id=1", "ok")
	c.replaceWorker()
	require.Equal(t, fromSite, c.ask("GET /a|Cookie: id=1"))
}
