package robots

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const anyone = "User-agent: *\n"

func TestFile_JudgesPaths(t *testing.T) {
	for name, c := range map[string]struct{ text, allowed, refused string }{
		"no rules":            {"<html>Not found</html>", "/ /a", ""},
		"prefix":              {anyone + "Disallow: /a", "/ /b/a /A", "/a /ab /a/b /a?b"},
		"empty Disallow":      {anyone + "Disallow:", "/ /a", ""},
		"no leading slash":    {anyone + "Disallow: a", "/a", ""},
		"longest wins":        {anyone + "Allow: /a\nDisallow: /a/b\nAllow: /a/b/c", "/a /a/b/c", "/a/b"},
		"Allow wins a tie":    {anyone + "Disallow: /a\nAllow: /%61", "/a", ""},
		"wildcards":           {anyone + "Disallow: /*a*b$\nDisallow: *?q=", "/ba /abc", "/ab /abab /x/a/b /x?q=1"},
		"end overlaps":        {anyone + "Disallow: /ab*b$", "/ab", "/abb"},
		"literal * and $":     {anyone + "Disallow: /a%2A\nDisallow: /$b", "/ax /", "/a* /a%2a /$b /%24b"},
		"escapes":             {anyone + "Disallow:/%7Ea\nDisallow:/é\nDisallow:/b c", "/b", "/~a /%7e%61 /%c3%a9 /é /b%20c"},
		"escaped delimiters":  {anyone + "Disallow: /a/b\nDisallow: /c%3f", "/a%2Fb /c?", "/c%3F"},
		"escaped punctuation": {anyone + "Disallow: /*?f[\nDisallow: /a%2Cb:", "/?f", "/?f[s] /?f%5Bs%5D /a,b%3a /a%2Cb:"},
		"length of brackets":  {anyone + "Disallow: /[\nAllow: /*a", "/[a", "/["},
		"invisible blanks":    {"\u2002User-agent:\u00a0*\xa0\nDisallow: /a\u200b\v\nDisallow: /à", "/b /%C3", "/a /à"},
		"longer keys":         {"User-agents: *\nDisallowed: /a\nAllowed: /a/b", "/a/b", "/a"},
		"stray percent":       {anyone + "Disallow: /5%", "/5", "/5% /5%25 /5%zz"},
		"dot segments":        {anyone + "Disallow: /p/", "/a/../b /a?/../p/ /.p/", "/a/../p/ /./p/x /%2e%2E/p/. /p/../a"},
		"repeated slashes":    {anyone + "Disallow: /p/x\nDisallow: /q//", "/q/", "//p/x /p///x /q//"},
		"leaving an Allow":    {anyone + "Disallow: /\nAllow: /a/", "/a/b", "/a/../b /a/.."},
		"empty path":          {anyone + "Disallow: /?q", "?a", "?q=1"},
		"fragment":            {anyone + "Disallow: /a$", "/ab", "/a#b"},
		"the file itself":     {anyone + "Disallow: /", "/robots.txt /robots%2Etxt", "/robots.txt.bak /robots.txt/../a *"},
		"own group only":      {anyone + "Disallow: /a\nUser-agent: SHOPBOT/2.1\nDisallow: /b", "/a", "/b"},
		"empty own group":     {anyone + "Disallow: /\nUser-agent: ShopBot", "/a", ""},
		"similar names":       {"User-agent: Shop\nUser-agent: ShopBot-News\nUser-agent:\nDisallow: /", "/a", ""},
		"merged groups":       {anyone + "Disallow:/a\nUser-agent:x\nDisallow:/b\n" + anyone + "Disallow:/c", "/b", "/a /c"},
		"other records":       {anyone + "Crawl-delay: 1\nSitemap: /s\n\nUser-agent: x\nDisallow: /a", "/b", "/a"},
		"rule before a group": {"Disallow: /a\n" + anyone, "/a", ""},
		"sloppy":              {"\xEF\xBB\xBFuser agent : * # all\rDissallow:/a#b\r\n\tdisallow /c", "/b", "/a /c"},
	} {
		t.Run(name, func(t *testing.T) {
			file := Parse(c.text, "ShopBot")
			for path := range strings.FieldsSeq(c.allowed) {
				assert.Empty(t, file.Refusal(path), path)
			}
			for path := range strings.FieldsSeq(c.refused) {
				assert.NotEmpty(t, file.Refusal(path), path)
			}
		})
	}
}

func TestFile_NamesTheLineInPlainText(t *testing.T) {
	file := Parse("User-agent:\r\nDisallow: /\r\n"+anyone+"Disallow: /\x1b[2J", "")
	assert.Equal(t, "line 4, Disallow: /%1B[2J", file.Refusal("/%1b[2J"))
	assert.Empty(t, file.Refusal("/a"), "no agent is not the agent without a name")
}

func TestFile_QuotesOnlyTheStartOfALongRule(t *testing.T) {
	long := "/" + strings.Repeat("a", 10_000)
	assert.Equal(t, "line 2, Disallow: "+long[:maxQuoted]+"...", Parse(anyone+"Disallow: "+long, "").Refusal(long))
}

func TestFile_KnowsATotalDisallow(t *testing.T) {
	for rules, total := range map[string]bool{
		"Disallow: /": true, "Disallow: *": true, "Disallow: /*$": true, "Disallow: /*\nAllow: /": true,
		"Disallow: /\nAllow: /robots.txt": true, "Disallow: /\nAllow:": true, "Crawl-delay: 86401": true,
		"Disallow: /$": false, "Disallow: /*/": false, "Disallow: /\nAllow: /": false, "Disallow: /\nAllow: /$": false,
		"Disallow:": false, "Crawl-delay: 86400": false,
	} {
		assert.Equal(t, total, Parse(anyone+rules, "").TotalRefusal() != "", rules)
	}
}

func TestFile_ReadsCrawlDelay(t *testing.T) {
	for value, want := range map[string]time.Duration{
		"2": 2 * time.Second, "0.25": 250 * time.Millisecond, ".5": 500 * time.Millisecond, "10 seconds": 10 * time.Second,
		"86400": 24 * time.Hour, "1e2": 100 * time.Second, "": 0, "0": 0, "-1": 0, "NaN": 0, "Inf": 0, "soon": 0,
		"1\nCrawl-delay: 3\nCrawl-delay: 2":        3 * time.Second,
		"1\nUser-agent: Slow\nCrawl-delay: 100":    time.Second,
		"1\nUser-agent: ShopBot\nCrawl-delay: 4":   4 * time.Second,
		"9\nAllow: /\nUser-agent: ShopBot\nAllow:": 0,
	} {
		file := Parse(anyone+"Crawl-delay: "+value, "ShopBot")
		assert.Equal(t, want, file.Delay(), value)
		assert.Empty(t, file.Refusal("/"), value)
	}
	for _, huge := range []string{"86401", "99999999999999999999", "1e999"} {
		file := Parse(anyone+"Crawl-delay: "+huge, "")
		assert.Equal(t, "line 2, a Crawl-delay of more than a day", file.Refusal("/"))
	}
}

// manyWildcards returns a file of the largest size in which every rule searches the whole URL.
func manyWildcards() *File {
	var text strings.Builder
	text.WriteString(anyone + "Disallow: /x\n") // or the others would make no difference
	for i := 0; text.Len() < maxFileBytes; i++ {
		fmt.Fprintf(&text, "Allow:*aa%d\n", i)
	}
	return Parse(text.String(), "")
}

func TestFile_BoundsItsWork(t *testing.T) {
	long := "/" + strings.Repeat("a", 64<<10)
	file := manyWildcards()
	assert.Contains(t, file.Refusal(long), "too many rules")
	assert.Empty(t, file.Refusal(long[:500]))

	backtracking := Parse(anyone+"Disallow: /"+strings.Repeat("*a", 30_000)+"*b", "")
	assert.Empty(t, backtracking.Refusal(long))
}

func BenchmarkFile_WorstCase(b *testing.B) {
	long := "/" + strings.Repeat("a", 64<<10)
	file := manyWildcards()
	for b.Loop() {
		file.Refusal(long)
	}
}

// TestFile_AgreesWithGoogle reads cases of github.com/google/robotstxt-spec-test, as a JSON list of the objects below.
func TestFile_AgreesWithGoogle(t *testing.T) {
	const variable = "EGRESSFLEET_TEST_ROBOTS_CASES"
	path := os.Getenv(variable)
	if path == "" {
		t.Skip("set " + variable + " to a file of cases")
	}
	// Google expects its caller to have normalised the URL. docs/reference/robots.md lists these too.
	differences := map[string]string{
		"non-ascii-paths http://foo.bar/foo/bar/ツ":   "a character in a URL equals its escapes",
		"non-ascii-paths http://foo.bar/foo/bar/baz": "%62%61%7A equals baz, as RFC 9309, section 2.2.2, says",
	}
	content, err := os.ReadFile(path)
	require.NoError(t, err)
	var cases []struct {
		Group   string `json:"group"`
		Text    []byte `json:"robotsBase64"`
		Agent   string `json:"agent"`
		URL     string `json:"url"`
		Allowed bool   `json:"allowed"`
	}
	require.NoError(t, json.Unmarshal(content, &cases))
	require.NotEmpty(t, cases)

	origin := regexp.MustCompile(`^\w+://[^/?]*`)
	differing := 0
	for _, c := range cases {
		want := c.Allowed
		if differences[c.Group+" "+c.URL] != "" {
			want = !want
			differing++
		}
		refusal := Parse(string(c.Text), c.Agent).Refusal(origin.ReplaceAllString(c.URL, ""))
		assert.Equal(t, want, refusal == "", "%s: %s for %s in %q", c.Group, c.URL, c.Agent, c.Text)
	}
	t.Logf("%d cases, of which %d differ deliberately", len(cases), differing)
}

func FuzzParse(f *testing.F) {
	f.Add(anyone+"Disallow: /a*b$\nAllow: /%61\nCrawl-delay: 1.5", "/a/../%2Fb?c")
	f.Add("user-agent: bot\rdisallow: *\rallow: /é*$$\rcrawl-delay: 1e99", "//é$")
	printable := regexp.MustCompile(`^[ -~]*$`)
	f.Fuzz(func(t *testing.T, text, path string) {
		file := Parse(text, "bot")
		require.Regexp(t, printable, file.Refusal(path))
		require.Empty(t, file.Refusal(Path))
		require.GreaterOrEqual(t, file.Delay(), time.Duration(0))
		require.LessOrEqual(t, file.Delay(), MaxDelay)

		target := normalizeTarget(path)
		require.Equal(t, target, normalizeTarget(target))
		require.Equal(t, resolve(target), resolve(resolve(target)))
		for packed := range file.rules.all() {
			pattern := string(packed)
			expression := strings.NewReplacer(`\*`, ".*", `\$`, "$").Replace(regexp.QuoteMeta(pattern))
			want, err := regexp.MatchString("^"+expression, target)
			require.NoError(t, err)
			got, _ := match(packed, []byte(target))
			require.Equal(t, want, got, pattern)
			require.True(t, got || !matchesEverything(pattern), pattern)
		}
	})
}
