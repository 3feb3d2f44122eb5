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

// discoveryChecks tests the snippets that only read discovery.
var discoveryChecks = map[string]func(f *fixture, text string){
	"curl-filter": checkFilter,
	"follow":      checkLongPoll,
	"events":      checkEvents,
	"prometheus":  checkPrometheus,
}

func TestSnippets_AllHaveTests(t *testing.T) {
	t.Parallel()
	var want []string
	for _, s := range loadSnippets(t) {
		if s.Run {
			want = append(want, s.Name)
		}
	}
	known := append(slices.Collect(maps.Keys(clients)), slices.Collect(maps.Keys(discoveryChecks))...)
	require.ElementsMatch(t, want, known)
}

// The subtests share one fleet on the documented ports, so they run in sequence.
func TestSnippets_RunAsDocumented(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	snippets := loadSnippets(t)
	for _, s := range snippets {
		if !s.Run {
			t.Logf("%s: marked as not run", s.Name)
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			if check := discoveryChecks[s.Name]; check != nil {
				check(f.forSubtest(t), s.Text)
				return
			}
			checkUsesProxy(f.forSubtest(t), s)
		})
	}
	f.hold("sample-a")
	f.hold("sample-b")
	for _, s := range snippets {
		if _, ok := clients[s.Name]; ok {
			t.Run(s.Name+" with empty discovery", func(t *testing.T) { checkNoDirectRequest(f.forSubtest(t), s) })
		}
	}
}

// forSubtest returns a copy of the fixture that reports to t.
func (f *fixture) forSubtest(t *testing.T) *fixture {
	t.Helper()
	inner := *f
	inner.T = t
	return &inner
}

var greeting = regexp.MustCompile(`hello (\S+)`)

// checkUsesProxy runs a client snippet and checks that the site saw only proxies.
func checkUsesProxy(f *fixture, s Snippet) {
	f.T.Helper()
	client, ok := clients[s.Name]
	require.True(f.T, ok, "no test runs the block %q", s.Name)
	f.site.visitors()
	var lines []string
	for range max(client.runs, 1) {
		cmd, out := f.start(s.Text, client.program)
		require.NoError(f.T, cmd.Wait(), out)
		found := greeting.FindAllString(out.String(), -1)
		require.Len(f.T, found, client.lines, out)
		lines = append(lines, found...)
	}
	for _, line := range lines {
		require.Contains(f.T, f.egressIPs, strings.TrimPrefix(line, "hello "))
	}
	visitors := f.site.visitors()
	require.NotEmpty(f.T, visitors)
	require.Subset(f.T, f.egressIPs, visitors, "a request bypassed the proxies")
	if client.verify != nil {
		client.verify(f.T, lines)
	}
}

// checkNoDirectRequest runs a client snippet while discovery is empty.
func checkNoDirectRequest(f *fixture, s Snippet) {
	f.T.Helper()
	client := clients[s.Name]
	f.site.visitors()
	cmd, out := f.start(s.Text, client.program)
	err := cmd.Wait()
	require.Empty(f.T, f.site.visitors(), "the client connected directly")
	require.NotRegexp(f.T, greeting, out.String())
	if !client.exitsZero {
		require.Error(f.T, err, "the client must fail without a proxy")
	}
}
