package history

import (
	"bytes"
	"compress/gzip"
	"flag"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/http1"
)

var record = flag.Bool("record", false, "write testdata/format11, which a release must never change")

func (c *crawl) files(pattern string) []string {
	paths, err := filepath.Glob(filepath.Join(c.root, "*", pattern))
	require.NoError(c.t, err)
	return paths
}

// noise returns a text without a space or a bar, which hardly shrinks.
func noise(length int) string {
	random := rand.New(rand.NewPCG(1, 2))
	text := make([]byte, length)
	for i := range text {
		text[i] = byte('A' + random.IntN(58))
	}
	return string(text)
}

func TestSave_KeepsTheHeadAsTheSiteWroteIt(t *testing.T) {
	c := newCrawl(t)
	c.saveRaw("GET /a", "HTTP/1.1 404 Gone fishing\r\nx-b: 1\r\nX-A: 2\r\nx-b: 3\r\nTransfer-Encoding: chunked\r\n\r\n"+
		"2\r\nab\r\n1\r\nc\r\n0\r\n\r\n")
	c.saveRaw("HEAD /a", "HTTP/1.1 200 OK\r\nContent-Length: 7\r\n\r\n")
	c.resume()

	resp := c.Take(parseRequest("GET /a"))
	defer resp.Body.Close()
	require.Equal(t, "404 Gone fishing", resp.Status)
	want := http.Header{"X-A": {"2"}, "X-B": {"1", "3"}, http1.LayoutKey: {"x-b: ", "X-A: ", "x-b: "}}
	require.Equal(t, want, resp.Header)
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, "abc", string(body))

	head := c.Take(parseRequest("HEAD /a"))
	defer head.Body.Close()
	require.Equal(t, "7", head.Header.Get("Content-Length"))
}

func TestSave_KeepsBodiesOfAnyLength(t *testing.T) {
	c := newCrawl(t)
	const head = "HTTP/1.1 200 OK\r\n\r\n"
	lengths := []int{0, 1, segmentBytes - len(head) - 1, segmentBytes - len(head), segmentBytes, 5*segmentBytes + 1}
	for _, length := range lengths {
		c.saveRaw("GET /a", head+noise(length))
	}
	require.Empty(t, c.files("*"+PartSuffix))
	c.resume()
	for _, length := range lengths {
		require.True(t, c.ask("GET /a") == noise(length), length) //nolint:testifylint // a difference would fill the log
	}
}

func TestSave_SplitsOnlyALongAnswerIntoSegments(t *testing.T) {
	c := newCrawl(t)
	const head = "HTTP/1.1 200 OK\r\n\r\n"
	c.saveRaw("GET /a", head+"a")
	c.saveRaw("GET /b", head+"b")
	c.saveRaw("GET /long", head+noise(segmentBytes+20_000))

	var got [][]string
	for _, path := range c.files("*" + recordSuffix) {
		stored, err := os.ReadFile(path)
		require.NoError(t, err)
		records, err := gzip.NewReader(bytes.NewReader(stored))
		require.NoError(t, err)
		text, err := io.ReadAll(records)
		require.NoError(t, err)
		fields := regexp.MustCompile(`WARC-(Type|Segment-Number|Segment-Total-Length): \w+`)
		got = append(got, fields.FindAllString(string(text), -1))
	}
	require.Equal(t, [][]string{
		{
			"WARC-Type: response", "WARC-Segment-Number: 1",
			"WARC-Type: continuation", "WARC-Segment-Number: 2", "WARC-Segment-Total-Length: 151091",
		},
		{"WARC-Type: response", "WARC-Type: response"},
	}, got)
}

// In HTTP/2, the response to HEAD has the length of the body that it lacks, and a read of it may fail.
func TestSave_NeedsNoEndOfABodyThatDoesNotExist(t *testing.T) {
	c := newCrawl(t)
	resp := &http.Response{Status: "200 OK", StatusCode: 200, Header: http.Header{}, ContentLength: 7, Body: http.NoBody}
	c.Save(parseRequest("HEAD /a"), resp).End()
	c.resume()
	require.Empty(t, c.ask("HEAD /a"))
}

func TestTake_ClosesTheFileOfALongAnswer(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /long", noise(2*segmentBytes))
	c.resume()
	resp := c.Take(parseRequest("GET /long"))
	body, _ := resp.Body.(*answerBody)
	file := body.answer.ownFile
	require.NoError(t, resp.Body.Close())
	require.NoError(t, resp.Body.Close())
	require.ErrorIs(t, file.Close(), os.ErrClosed)
}

func TestSave_CompressesUnlessTheSiteHas(t *testing.T) {
	page := strings.Repeat("a", 50_000)
	for headers, isCompressed := range map[string]bool{"Server: shop": true, "Content-Encoding: br": false} {
		c := newCrawl(t)
		c.save("GET /a", page+"|"+headers)
		info, err := os.Stat(c.files("*" + recordSuffix)[0])
		require.NoError(t, err)
		require.Equal(t, isCompressed, info.Size() < int64(len(page)), headers)
		require.Equal(t, os.FileMode(0o600), info.Mode())
	}
}

func TestSave_KeepsNothingOfWhatItCannotRepeat(t *testing.T) {
	const chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n"
	for name, response := range map[string]string{
		"cut off":          "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nab",
		"long and cut off": "HTTP/1.1 200 OK\r\nContent-Length: 9999999\r\n\r\n" + noise(3*segmentBytes),
		"no last chunk":    chunked,
		"a trailer":        chunked + "0\r\nGrpc-Status: 13\r\n\r\n",
		"an upgrade":       "HTTP/1.1 101 Switching Protocols\r\n\r\n",
	} {
		c := newCrawl(t)
		c.saveRaw("GET /a", response)
		require.Empty(t, c.files("*"), name)
		require.False(t, HasAnswers(c.runDir()), name)
		require.Empty(t, c.TakeWarnings(), name)
	}
}

func TestSave_KeepsNothingOfABodyThatItsClientHasLeft(t *testing.T) {
	c := newCrawl(t)
	r := parseRequest("GET /a")
	resp := c.parseResponse(r, "HTTP/1.1 200 OK\r\n\r\nabc")
	defer resp.Body.Close()
	saving := c.Save(r, resp)
	_, err := resp.Body.Read(make([]byte, 2))
	require.NoError(t, err)
	saving.End()
	require.Empty(t, c.files("*"))
}

func TestSave_StopsOnceOnAFailure(t *testing.T) {
	for name, fail := range map[string]func(*crawl){
		"a small disk": func(c *crawl) { c.store.freeSpace = func(string) (_, _ uint64) { return 99, 1000 } },
		"a large disk": func(c *crawl) { c.store.freeSpace = func(string) (_, _ uint64) { return 1<<30 - 1, 1 << 40 } },
		"a failed write": func(c *crawl) {
			require.NoError(t, c.store.index.Close())
		},
	} {
		c := newCrawl(t)
		c.store.freeSpace = func(string) (_, _ uint64) { return 1 << 30, 1 << 40 }
		c.save("GET /before", "saved")
		require.Empty(t, c.TakeWarnings(), name)

		fail(c)
		r := parseRequest("GET /long")
		long := noise(8 * segmentBytes)
		resp := c.parseResponse(r, "HTTP/1.1 200 OK\r\n\r\n"+long)
		saving := c.Save(r, resp)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err, name)
		require.Len(t, body, len(long), name)
		saving.End()
		require.NoError(t, resp.Body.Close())
		c.save("GET /after", "saved")

		require.Len(t, c.TakeWarnings(), 1, name)
		require.Empty(t, c.TakeWarnings(), name)
		require.Empty(t, c.files("*"+PartSuffix), name)
		c.resume()
		got := []string{c.ask("GET /before"), c.ask("GET /long"), c.ask("GET /after")}
		require.Equal(t, []string{"saved", fromSite, fromSite}, got, name)
	}
}

func TestTake_GivesTheRightAnswerOrNoneAfterAnyDamage(t *testing.T) {
	pages := map[string]string{"/a": "first", "/b": "second", "/long": noise(2 * segmentBytes), "/c": noise(900)}
	damages := []func(text []byte, at int) []byte{
		func(text []byte, at int) []byte { return text[:at] },
		func(text []byte, at int) []byte { return text[at+1:] },
		func(text []byte, at int) []byte { return append(text[:at], make([]byte, len(text)-at)...) },
		func(text []byte, at int) []byte { return slices.Delete(text, at, at+1) },
		func(text []byte, at int) []byte {
			text[at] ^= 1
			return text
		},
	}
	random := rand.New(rand.NewPCG(3, 4))
	for round := range 150 {
		c := newCrawl(t)
		for _, path := range []string{"/a", "/b", "/long", "/c"} {
			c.save("GET "+path, pages[path])
		}
		file := c.files("*")[round%3]
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		text = damages[round%len(damages)](text, random.IntN(len(text)))
		require.NoError(t, os.WriteFile(file, text, 0o600))
		if round < 3 {
			require.NoError(t, os.Remove(file))
		}

		c.resume()
		for path, page := range pages {
			got := c.ask("GET " + path)
			require.True(t, got == page || got == fromSite, "round %d: %s", round, path)
		}
	}
}

func TestTake_NoticesAnEntryOfAnotherRequest(t *testing.T) {
	c := newCrawl(t)
	c.save("GET /a", "a")
	c.resume()
	c.index.entries[0].key = parseRequest("GET /b").key.short()
	require.Equal(t, fromSite, c.ask("GET /b"))
}

// A history is stored data. This fails if a change to the files or the keys makes a later release fetch it again.
func TestOpen_ReadsFormat11(t *testing.T) {
	const stored = "testdata/format11"
	long := strings.Repeat("long", segmentBytes)
	saved := [][2]string{
		{"GET /a|X-Store: 1", "plain"},
		{"POST /login ann", "welcome"},
		{"GET /b|User-Agent: Mozilla/5.0|Accept: text/html,*/*|Cookie: id=1", "brief|Set-Cookie: id=2; Max-Age=60"},
		{"GET /long", long},
	}
	if *record {
		c := newCrawl(t)
		for _, pair := range saved {
			c.save(pair[0], pair[1])
		}
		require.NoError(t, os.CopyFS(stored, os.DirFS(c.root)))
	}

	c := &crawl{t: t, root: t.TempDir(), runs: 1}
	require.NoError(t, os.CopyFS(c.root, os.DirFS(stored)))
	c.resume()
	for _, pair := range saved {
		body, _, _ := strings.Cut(pair[1], "|")
		require.True(t, c.ask(strings.Replace(pair[0], "id=1", "id=9", 1)) == body, pair[0]) //nolint:testifylint // too long
	}
}
