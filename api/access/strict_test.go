package access_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/api/access"
)

// writer returns a file with one write token. The extra text starts on line 5.
func writer(extra string) string {
	return "tokens:\n- name: me\n  sha256: " + hashOf(secret) + "\n  scopes: [write]\n  " + extra + "\n"
}

func TestOpen_RefusesLostRestrictions(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	for fix, lines := range map[string][]string{
		"quote it": {
			"labels: !gold", "labels: ! gold", "labels: !gold, team=a", "labels: !!null", "labels: !!binary IA==",
			"labels: &gold", "labels: &gold team=a", "namespaces: !a [b]", "namespaces: [! a]",
			"<<: {labels: a=b, !gold }", "labels: &a ! gold\n  namespaces: [*a]",
		},
		"give it a value": {
			"labels:", "labels: ~", "labels: null", "labels: ''", `labels: " \t"`, "labels: #gold", "labels: |",
			"labels: !!str", "namespaces:", "namespaces: []", "namespaces: [~]", "namespaces: [a, null]",
			"namespaces:\n  # - a", "sharedSecrets:", "sharedSecrets: [~]", "<<: {namespaces: []}",
			"<<: {sharedSecrets: &none [], namespaces: *none}", "<<: {labels: a=b, null}",
		},
		"name the value": {"labels: tier!= #gold", "labels: tier notin ()"},
		"NAME/KEY":       {"sharedSecrets: [squid]", "sharedSecrets: ['squid/*']", "sharedSecrets: [a/b/c]"},
		"above 0":        {"requestsPerSecond: .nan"},
	} {
		for _, line := range lines {
			for _, text := range []string{writer(line), "\ufeff" + strings.ReplaceAll(writer(line), "\n", "\r\n")} {
				require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
				_, err := access.Open(path, nil, nil)
				if assert.ErrorContains(t, err, path+": line 5: tokens[0]", line) {
					assert.ErrorContains(t, err, fix, line)
				}
			}
		}
	}
}

func TestOpen_AcceptsUnambiguousYAML(t *testing.T) {
	t.Parallel()
	for _, line := range []string{
		"labels: '!gold'", "labels: a,!gold # comment", "labels: >\n    !gold", "labels: !!str a", "labels: a=",
		"labels: &a a\n  namespaces: [*a]", "namespaces: &unused [a]", "<<: {namespaces: [a]}",
		"namespaces: [a]\n  requestsPerSecond:",
	} {
		assert.False(t, newFixture(t, writer(line)).Find(secret).Sees("b", map[string]string{"gold": ""}), line)
	}
}

func TestFile_WarnsWhenRestrictedWriterReachesSharedSecrets(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]int{
		"scopes: [write], namespaces: [a]":                       1,
		"scopes: [admin], labels: a":                             1,
		"scopes: [write]":                                        0,
		"scopes: [read], namespaces: [a]":                        0,
		"scopes: [write], namespaces: [a], sharedSecrets: []":    0,
		"scopes: [write], namespaces: [a], sharedSecrets: [a/b]": 0,
	} {
		f := newFixture(t, oneToken(fields))
		assert.Equal(t, want, strings.Count(f.log.String(), "level=WARN"), fields)
		f.write(oneToken(fields) + "# edited\n")
		f.now = f.now.Add(time.Second)
		f.Look()
		assert.Equal(t, 2*want, strings.Count(f.log.String(), "level=WARN"), fields)
	}
}

func TestFile_ReloadsSharedSecrets(t *testing.T) {
	t.Parallel()
	f := newFixture(t, writer(""))
	for _, list := range []string{"[]", "[a/b]", "[a/c]"} {
		f.write(writer("sharedSecrets: " + list))
		f.now = f.now.Add(time.Second)
		assert.Equal(t, list == "[a/b]", f.Find(secret).MayUseSharedSecret("a", "b"), list)
	}
}
