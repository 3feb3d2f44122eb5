//go:build tools && linux

package snippets

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// discoveryChecks tests the snippets that read discovery but do not request the site.
var discoveryChecks = map[string]func(f *fixture, text string){
	"pick":        checkPick,
	"curl-filter": checkFilter,
	"follow":      checkLongPoll,
	"events":      checkEvents,
	"prometheus":  checkPrometheus,
}

func TestSnippets_AllHaveTests(t *testing.T) {
	t.Parallel()
	var want []string
	for _, s := range loadSnippets(t, discoveryGuide) {
		if s.Run {
			want = append(want, s.Name)
		}
	}
	known := append(slices.Collect(maps.Keys(discoveryClients)), slices.Collect(maps.Keys(discoveryChecks))...)
	require.ElementsMatch(t, want, known)
}

// The subtests share one fleet on the documented ports, so they run in sequence.
func TestSnippets_RunAsDocumented(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for _, s := range loadSnippets(t, discoveryGuide) {
		if !s.Run {
			t.Logf("%s: marked as not run", s.Name)
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			if check := discoveryChecks[s.Name]; check != nil {
				check(f.forSubtest(t), s.Text)
				return
			}
			require.Contains(t, discoveryClients, s.Name, "no test runs the block")
			checkUsesProxy(f.forSubtest(t), s.Text, discoveryClients[s.Name])
		})
	}
	f.hold("sample-a")
	f.hold("sample-b")
	t.Run("empty discovery", func(t *testing.T) { checkNoClientGoesDirect(t, f) })
}

// forSubtest returns a copy of the fixture that reports to t.
func (f *fixture) forSubtest(t *testing.T) *fixture {
	t.Helper()
	inner := *f
	inner.T = t
	return &inner
}

var greeting = regexp.MustCompile(`hello (\S+)`)

// checkPick runs every shared client through the proxy that the snippet picks.
func checkPick(f *fixture, text string) {
	f.T.Helper()
	f.setProxy(text)
	for name, c := range sharedClients {
		f.T.Log("client:", name)
		checkUsesProxy(f, f.gatewayClient(name), c)
	}
}

// checkUsesProxy runs a client snippet and checks that the site saw only proxies.
func checkUsesProxy(f *fixture, text string, c client) {
	f.T.Helper()
	var lines []string
	for range max(c.runs, 1) {
		found := f.exits(text, c.program)
		require.Len(f.T, found, c.lines)
		lines = append(lines, found...)
	}
	if c.verify != nil {
		c.verify(f.T, lines)
	}
}

// snippet returns the text of a page's named snippet.
func (f *fixture) snippet(page, name string) string {
	f.T.Helper()
	all := loadSnippets(f.T, page)
	i := slices.IndexFunc(all, func(s Snippet) bool { return s.Name == name })
	require.NotEqual(f.T, -1, i, "%s has no snippet %q", page, name)
	return all[i].Text
}

// replace is like strings.ReplaceAll but requires a match.
func (f *fixture) replace(text, from, to string) string {
	f.T.Helper()
	require.Contains(f.T, text, from)
	return strings.ReplaceAll(text, from, to)
}

// exits runs a snippet and returns the client address in each response that it printed. The site
// must have seen only proxies.
func (f *fixture) exits(text string, p program) (addresses []string) {
	f.T.Helper()
	f.site.visitors()
	cmd, out := f.start(text, p)
	require.NoError(f.T, cmd.Wait(), out)
	for _, match := range greeting.FindAllStringSubmatch(out.String(), -1) {
		addresses = append(addresses, match[1])
	}
	visitors := f.site.visitors()
	require.NotEmpty(f.T, visitors, out)
	require.Subset(f.T, f.egressIPs, visitors, "a request bypassed the proxies")
	require.Subset(f.T, visitors, addresses)
	return addresses
}
