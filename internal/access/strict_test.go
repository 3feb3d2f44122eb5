package access_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/access"
)

// writer returns a file with one write token. The extra text starts on line 5.
func writer(extra string) string {
	return "tokens:\n- name: me\n  sha256: " + hashOf(secret) + "\n  scopes: [write]\n  " + extra + "\n"
}

func TestOpen_RefusesASelectorThatIsAMalformedTag(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	require.NoError(t, os.WriteFile(path, []byte(writer("labels: !gold, team=a")), 0o600))
	_, err := access.Open(path, nil, nil)
	require.ErrorContains(t, err, path+": line 5: invalid YAML")
	require.ErrorContains(t, err, "quote a value that starts with punctuation")
}

func TestOpen_RefusesLostRestrictions(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	for fix, lines := range map[string][]string{
		"quote it": {
			"labels: !gold", "labels: ! gold", "labels: !!binary IA==",
			"labels: &gold", "labels: &gold team=a", "namespaces: !a [b]", "namespaces: [! a]",
			"<<: {labels: a=b, !gold }", "labels: &a ! gold\n  namespaces: [*a]",
		},
		"give it a value": {
			"labels:", "labels: ~", "labels: null", "labels: ''", `labels: " \t"`, "labels: #gold", "labels: |",
			"labels: !!str", "labels: !!null", "labels: {}", "labels: {team: }", "labels: []", "namespaces: ''",
			"sharedSecrets: ''", "sharedSecrets: {}", "Namespaces: []", "<<:",
			"namespaces:", "namespaces: []", "namespaces: [~]", "namespaces: [a, null]",
			"namespaces:\n  # - a", "sharedSecrets:", "sharedSecrets: [~]", "<<: {namespaces: []}",
			"<<: {sharedSecrets: &none [], namespaces: *none}", "<<: {labels: a=b, null}",
		},
		"name the value": {"labels: tier!= #gold", "labels: tier notin ()"},
		"NAME/KEY":       {"sharedSecrets: [squid]", "sharedSecrets: ['squid/*']", "sharedSecrets: [a/b/c]"},
		"not a number":   {"requestsPerSecond: .nan"},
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

func TestOpen_AcceptsOrdinaryForms(t *testing.T) {
	t.Parallel()
	for _, fields := range []string{
		"scopes: read, namespaces: no, labels: {team: 007}", "Scopes: [READ], namespaces: [no], labels: [team=007]",
	} {
		grant := newFixture(t, oneToken(fields)).Find(secret)
		assert.True(t, grant.Only(access.ScopeRead) && grant.Enters("no") && !grant.Enters("false"), fields)
		assert.Equal(t, "team=007", grant.Labels())
	}
}

func TestOpen_NeverQuotesFile(t *testing.T) {
	t.Parallel()
	const pasted = "Pasted_T0ken!"
	path := filepath.Join(t.TempDir(), "tokens.yaml")
	for text, want := range map[string]string{
		pasted:                                         "egressfleet token create",
		"tokens: [" + pasted + "]":                     "egressfleet token create",
		writer("token: " + pasted):                     `line 5: tokens[0].token: the file holds only the hash`,
		writer(pasted + ": admin"):                     "unknown key",
		writer("namespaces: " + pasted):                "is not a DNS label",
		writer("labels: " + pasted):                    "is not a label selector",
		writer("labels: {" + pasted + ": a}"):          "has no valid labels",
		writer("labels: {" + pasted + ": [a]}"):        "is not a single value",
		writer("labels: [a, " + pasted + "]"):          "could mean all or any",
		writer("requestsPerSecond: " + pasted):         "is not a number",
		oneToken("scopes: " + pasted):                  "is not a scope",
		"tokens: {name: " + pasted + ", scopes: read}": "tokens.name: is not a DNS label",
	} {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		_, err := access.Open(path, nil, nil)
		require.ErrorContains(t, err, want, text)
		assert.NotContains(t, err.Error(), "T0ken")
	}
}

func TestFile_RefusesLargeFile(t *testing.T) {
	t.Parallel()
	f := newFixture(t, writer(""))
	require.NoError(t, os.Truncate(f.path, 100<<20))
	require.NoError(t, os.Chtimes(f.path, f.now, f.now))
	f.now = f.now.Add(time.Second)
	assert.NotNil(t, f.Find(secret))
	assert.Contains(t, f.log.String(), "larger than the limit of 4 MiB")
	_, err := access.Open(f.path, nil, nil)
	assert.ErrorContains(t, err, "larger than the limit of 4 MiB")
}
