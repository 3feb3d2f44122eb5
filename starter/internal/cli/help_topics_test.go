package cli

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
)

func TestHelp_PrintsEveryTopicWithoutLinksToFiles(t *testing.T) {
	t.Parallel()
	for _, topic := range helpTopics() {
		out, errOut, code := runLine(t, nil, strings.TrimPrefix(topic.command(), "egressfleet "))
		require.Zero(t, code, errOut)
		require.Empty(t, errOut)
		require.Regexp(t, `^[#{]`, out, topic.name)
		require.NotRegexp(t, `\]\([^:)]*\)`, out, topic.name)
	}
	out, _, _ := runLine(t, nil, "help providers aws")
	require.Contains(t, out, "(`egressfleet help providers aws-policy`)")

	out, _, _ = runLine(t, nil, "help clients")
	require.Contains(t, out, "\nClient: aiohttp\n    What to add: ")
	require.NotContains(t, out, "\n## ", "only its own section")

	policy, err := os.ReadFile("../../../docs/samples/aws/policy.json")
	require.NoError(t, err)
	out, _, _ = runLine(t, nil, "help providers aws-policy")
	require.Equal(t, string(policy), out)
}

func TestHelp_PrintsCodeSoThatItCanBePasted(t *testing.T) {
	t.Parallel()
	out, _, _ := runLine(t, nil, "help providers gcp")
	require.Contains(t, out, "\nEOF\n", "a shell ends a here-document only in the first column")

	out, _, _ = runLine(t, nil, "help site-rules")
	require.Contains(t, out, "\n    - {match: ads.example, deny: true}\n", "the indentation of init's list")
}

func TestHelp_KeepsOnlyTheLinksThatATerminalCanFollow(t *testing.T) {
	t.Parallel()
	topic := helpTopic{file: "guides/sites.md"}
	for link, want := range map[string]string{
		"[TLS](tls.md#replace-the-certificate)": "TLS (`egressfleet help tls`)",
		"[cost](cost.md)":                       "cost",
		"[pauses](#pauses)":                     "pauses",
		"[the RFC](https://rfc.example/9309)":   "[the RFC](https://rfc.example/9309)",
	} {
		require.Equal(t, want, topic.linkText(link))
	}
}

func TestHelp_FitsEveryTopicAndCommandIntoOneHundredColumns(t *testing.T) {
	t.Parallel()
	var check func(cmd *cobra.Command)
	check = func(cmd *cobra.Command) {
		out, _, _ := runLine(t, nil, "help"+strings.TrimPrefix(cmd.CommandPath(), "egressfleet"))
		require.NotEmpty(t, out, cmd.CommandPath())
		for line := range strings.SplitSeq(out, "\n") {
			assert.LessOrEqual(t, utf8.RuneCountInString(line), 100, "%s: %s", cmd.CommandPath(), line)
		}
		for _, sub := range cmd.Commands() {
			check(sub)
		}
	}
	check(NewCommand(Streams{}, Deps{}))
}

func TestHelp_WrapsATopicForANarrowTerminal(t *testing.T) {
	t.Parallel()
	topic := func(columns int) string {
		var out strings.Builder
		screen := func() terminal.Screen { return terminal.Screen{Width: columns} }
		root := NewCommand(Streams{Out: &out, OutScreen: screen}, Deps{})
		root.SetArgs([]string{"help", "tls"})
		require.NoError(t, root.Execute())
		return out.String()
	}
	inPipe := topic(0)
	require.Greater(t, strings.Count(topic(60), "\n"), strings.Count(inPipe, "\n"))
	require.Equal(t, inPipe, topic(200))
}

func TestInit_RefersOnlyToInstalledHelp(t *testing.T) {
	t.Parallel()
	reference := regexp.MustCompile(`"egressfleet (?:help )?([a-z -]+)"`)
	for _, providerType := range folder.Types() {
		dir := t.TempDir()
		result, err := folder.Init(dir, folder.Options{Provider: providerType})
		require.NoError(t, err)
		var text strings.Builder
		for _, file := range result.Files {
			content, err := os.ReadFile(filepath.Join(dir, file.Path))
			require.NoError(t, err)
			text.Write(content)
		}
		require.NotRegexp(t, `\bdocs/[a-z]+/`, text.String(), providerType)
		require.Contains(t, text.String(), `"egressfleet help `)
		for _, match := range reference.FindAllStringSubmatch(text.String(), -1) {
			path, _, _ := strings.Cut(match[1], " -")
			cmd, _, err := NewCommand(Streams{}, Deps{}).Find(strings.Fields(path))
			require.NoError(t, err)
			require.Equal(t, "egressfleet "+path, cmd.CommandPath(), providerType)
		}
		// doctor refers to this topic for every type.
		out, _, _ := runLine(t, nil, "help providers "+providerType)
		require.Contains(t, strings.SplitN(out, "\n", 2)[0], "`"+providerType+"`")
	}
}

func TestHelp_RejectsUnknownTopic(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"help budgets", "help providers azure"} {
		out, errOut, code := runLine(t, nil, line)
		require.Equal(t, exitUsage, code, line)
		require.Empty(t, out)
		require.Regexp(t, `no help topic "(budgets|azure)"; "egressfleet help( providers)?" lists`, errOut)
	}
	for _, line := range []string{"help", "help get pools", "help token create"} {
		_, errOut, code := runLine(t, nil, line)
		require.Zero(t, code, errOut)
	}
}
