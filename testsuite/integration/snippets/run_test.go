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
var discoveryChecks = map[string]func(w *world, text string){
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
	w := newWorld(t)
	snippets := loadSnippets(t)
	for _, s := range snippets {
		if !s.Run {
			t.Logf("%s: marked as not run", s.Name)
			continue
		}
		t.Run(s.Name, func(t *testing.T) {
			if check := discoveryChecks[s.Name]; check != nil {
				check(w.forSubtest(t), s.Text)
				return
			}
			checkUsesProxy(w.forSubtest(t), s)
		})
	}
	w.hold("sample-a")
	w.hold("sample-b")
	for _, s := range snippets {
		if _, ok := clients[s.Name]; ok {
			t.Run(s.Name+" with empty discovery", func(t *testing.T) { checkNoDirectRequest(w.forSubtest(t), s) })
		}
	}
}

// forSubtest returns a copy of the fixture that reports to t.
func (w *world) forSubtest(t *testing.T) *world {
	t.Helper()
	inner := *w
	inner.t = t
	return &inner
}

var greeting = regexp.MustCompile(`hello (\S+)`)

// checkUsesProxy runs a client snippet and checks that the site saw only proxies.
func checkUsesProxy(w *world, s Snippet) {
	w.t.Helper()
	client, ok := clients[s.Name]
	require.True(w.t, ok, "no test runs the block %q", s.Name)
	w.site.visitors()
	var lines []string
	for range max(client.runs, 1) {
		cmd, out := w.start(s.Text, client.program)
		require.NoError(w.t, cmd.Wait(), out)
		found := greeting.FindAllString(out.String(), -1)
		require.Len(w.t, found, client.lines, out)
		lines = append(lines, found...)
	}
	for _, line := range lines {
		require.Contains(w.t, w.egress, strings.TrimPrefix(line, "hello "))
	}
	visitors := w.site.visitors()
	require.NotEmpty(w.t, visitors)
	require.Subset(w.t, w.egress, visitors, "a request bypassed the proxies")
	if client.verify != nil {
		client.verify(w.t, lines)
	}
}

// checkNoDirectRequest runs a client snippet while discovery is empty.
func checkNoDirectRequest(w *world, s Snippet) {
	w.t.Helper()
	client := clients[s.Name]
	w.site.visitors()
	cmd, out := w.start(s.Text, client.program)
	err := cmd.Wait()
	require.Empty(w.t, w.site.visitors(), "the client connected directly")
	require.NotRegexp(w.t, greeting, out.String())
	if !client.exitsZero {
		require.Error(w.t, err, "the client must fail without a proxy")
	}
}
