package cli

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/starter/internal/terminal"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

//go:generate go test -count=1 -run ^TestReference_IsCurrent$ . -args -update

var update = flag.Bool("update", false, "rewrite docs/reference/cli.md")

const (
	referencePage   = "../../../docs/reference/cli.md"
	generatedMarker = "<!-- generated: make generate -->\n"
	exampleDir      = "testdata/cli/" // base of the paths in example commands
)

// exampleFleet returns the fleet on which the reference's examples and the screenshot run.
func exampleFleet() *fakeFleet {
	yes, no := true, false
	proxy := func(namespace, name, provider string, status v1.ProxyStatus) v1.Proxy {
		return v1.Proxy{
			Metadata: v1.Metadata{
				Namespace: namespace, Name: name, UID: "0199c2d4", Generation: 1, CreatedAt: noon.Add(-26 * time.Hour),
			},
			Spec: v1.ProxySpec{Provider: provider, Port: 3128}, Status: status,
		}
	}
	condition := func(kind string, status v1.ConditionStatus, reason, message string) v1.Condition {
		return v1.Condition{
			Type: kind, Status: status, Reason: reason, Message: message, LastTransitionTime: noon.Add(-12 * time.Minute),
		}
	}
	created := condition(v1.ConditionProvisioned, v1.ConditionTrue, v1.ReasonCreated, "the instance runs")
	since := noon.Add(-12 * time.Minute)
	all := []v1.Proxy{
		proxy("crawl", "slow-1", "rack", v1.ProxyStatus{Phase: v1.PhaseDeleting, Since: since, Conditions: []v1.Condition{
			condition(v1.ConditionDeleting, v1.ConditionTrue, v1.ReasonInProgress, "the backend is removing the instance"),
		}}),
		proxy("default", "paris-1", "gcp", v1.ProxyStatus{
			Phase: v1.PhaseRunning, IP: "10.1.2.3", EgressIP: "192.0.2.1", ProviderID: "europe-west9-a/proxy-1", Healthy: &yes,
			Since:      since,
			Conditions: []v1.Condition{created, condition(v1.ConditionHealthy, v1.ConditionTrue, v1.ReasonHealthy, "")},
		}),
		proxy("default", "paris-2", "gcp", v1.ProxyStatus{
			Phase: v1.PhasePending, Since: since, NextAttemptAt: noon.Add(4 * time.Minute),
			Conditions: []v1.Condition{condition(v1.ConditionProvisioned, v1.ConditionFalse, v1.ReasonQuotaExceeded,
				"quota CPUS in europe-west9: 24 of 24; next attempt at 2026-01-31T12:04:00Z")},
		}),
		proxy("default", "rack-1", "rack", v1.ProxyStatus{
			Phase: v1.PhaseRunning, IP: "10.9.0.7", ProviderID: "host-a/proxy-1", Healthy: &no, Since: since,
			Conditions: []v1.Condition{
				created, condition(v1.ConditionHealthy, v1.ConditionFalse, v1.ReasonRefused, "the proxy returned 403"),
			},
		}),
	}
	all[1].Metadata.Labels = map[string]string{"team": "crawl"}
	all[1].Spec.Placement.Zone = "europe-west9-a"
	all[1].Spec.CloudInit.SecretRef = &v1.SecretRef{Name: "squid", Key: "conf"}
	all[3].Spec.HealthCheck.ReplaceAfter = "30m"
	for i := range all {
		all[i].Status.ObservedGeneration = 1
	}
	pool := readyPool("shop", "gcp", "rack")
	pool.Metadata.Namespace = "web"
	return &fakeFleet{proxies: all, fakePools: fakePools{pools: []v1.Pool{pool}}}
}

// transcript runs the lines that start with "$ egressfleet", and returns them with their output.
func transcript(t *testing.T, lines string, screen terminal.Screen) string {
	t.Helper()
	var out strings.Builder
	streams := Streams{Out: &out, Err: &out, OutScreen: func() terminal.Screen { return screen }}
	for line := range strings.Lines(lines) {
		if args, ok := strings.CutPrefix(line, "$ egressfleet "); ok {
			out.WriteString(line)
			cmd := NewCommand(streams, fakeDeps(exampleFleet()))
			cmd.SetArgs(splitArgs(strings.ReplaceAll(args, "-f ", "-f "+exampleDir)))
			require.NoError(t, cmd.ExecuteContext(t.Context()), line)
		}
	}
	return out.String()
}

// flagItem returns the list item of a flag. It abstracts the command's name from a default, so that
// the flags of different commands can have the same item.
func flagItem(cmd *cobra.Command, f *pflag.Flag) string {
	name, usage := "--"+f.Name, f.Usage
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	switch f.DefValue {
	case "", "false", "[]", "0":
	case "egressfleet " + cmd.Name():
		usage += " (default `egressfleet COMMAND`)"
	default:
		usage += " (default `" + f.DefValue + "`)"
	}
	return fmt.Sprintf("- `%s`: %s\n", name, usage)
}

// commonFlags maps a flag's name to its list item, if several commands have the same one.
type commonFlags map[string]string

// findCommonFlags chooses the most frequent item of each name.
func findCommonFlags(cmds []*cobra.Command) commonFlags {
	common, uses := commonFlags{}, map[string]int{}
	for _, cmd := range cmds {
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			item := flagItem(cmd, f)
			uses[item]++
			if uses[item] > max(1, uses[common[f.Name]]) {
				common[f.Name] = item
			}
		})
	}
	return common
}

// split returns a sentence that names the common flags of cmd, and the list items of its others.
func (c commonFlags) split(cmd *cobra.Command) (sentence string, items []string) {
	var names []string
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		if item := flagItem(cmd, f); item == c[f.Name] {
			names = append(names, "`--"+f.Name+"`")
		} else {
			items = append(items, item)
		}
	})
	if len(names) > 0 {
		sentence = " Common flags: " + strings.Join(names, ", ") + "."
	}
	return sentence, items
}

// subcommandItem returns the list item of a subcommand, with its flags. The prefix precedes its name.
func (c commonFlags) subcommandItem(prefix string, sub *cobra.Command) string {
	sentence, items := c.split(sub)
	head := fmt.Sprintf("- `%s%s`: %s%s\n", prefix, sub.Use, oneLine(helpText(sub)), sentence)
	return strings.Join(append([]string{head}, items...), "  ")
}

// commonSubcommands returns one of each set of subcommands that have the same name, help and flags
// under several commands, and reports for every subcommand whether it is in such a set.
func commonSubcommands(cmds []*cobra.Command) (distinct []*cobra.Command, isCommon map[*cobra.Command]bool) {
	first, isCommon := map[string]*cobra.Command{}, map[*cobra.Command]bool{}
	for _, cmd := range cmds {
		for _, sub := range subcommandsByName(cmd) {
			item := commonFlags{}.subcommandItem("", sub)
			if first[item] == nil {
				first[item] = sub
				continue
			}
			if !isCommon[first[item]] {
				distinct = append(distinct, first[item])
			}
			isCommon[first[item]], isCommon[sub] = true, true
		}
	}
	return distinct, isCommon
}

// subcommandsByName leaves out help topics. A reference is for looking up, so it does not follow the order of --help.
func subcommandsByName(cmd *cobra.Command) []*cobra.Command {
	cmds := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.Runnable() })
	slices.SortFunc(cmds, func(a, b *cobra.Command) int { return strings.Compare(a.Name(), b.Name()) })
	return cmds
}

// helpText returns the description of cmd as Markdown.
func helpText(cmd *cobra.Command) string {
	return strings.NewReplacer(`"`, "`", "*", `\*`).Replace(cmp.Or(cmd.Long, cmd.Short+"."))
}

// commandReference renders the exit codes and the command tree as Markdown.
func commandReference(root *cobra.Command) string {
	var b strings.Builder
	b.WriteString("\n## Exit codes\n\n| Code | Meaning |\n|---|---|\n")
	for _, m := range exitMeanings() {
		fmt.Fprintf(&b, "| %d | %s |\n", m.Code, m.Meaning)
	}
	b.WriteString("\n" + otherRunCodes + "\n")
	b.WriteString("\n## Global flags\n\nThe help of each command lists those that it [uses](#unused-flags).\n\n")
	root.PersistentFlags().VisitAll(func(f *pflag.Flag) { b.WriteString(flagItem(root, f)) })

	cmds := subcommandsByName(root)
	commonSubs, isCommon := commonSubcommands(cmds)
	described := slices.Clone(cmds)
	for _, cmd := range cmds {
		described = append(described, subcommandsByName(cmd)...)
	}
	flags := findCommonFlags(slices.DeleteFunc(described, func(c *cobra.Command) bool { return isCommon[c] }))
	b.WriteString("\n## Common flags and subcommands\n\nThe commands below name the ones that they take.\n\n")
	for _, name := range slices.Sorted(maps.Keys(flags)) {
		b.WriteString(flags[name])
	}
	for _, sub := range commonSubs {
		b.WriteString(flags.subcommandItem("", sub))
	}
	b.WriteString("\n## Commands\n")
	for _, cmd := range cmds {
		b.WriteString(commandSection(cmd, flags, isCommon))
	}
	return b.String()
}

// commandSection renders a command. It only names the flags and subcommands that are common.
func commandSection(cmd *cobra.Command, flags commonFlags, isCommon map[*cobra.Command]bool) string {
	sentences, items := flags.split(cmd)
	var names []string
	for _, sub := range subcommandsByName(cmd) {
		if isCommon[sub] {
			names = append(names, "`"+sub.Name()+"`")
		} else {
			items = append(items, flags.subcommandItem(cmd.Name()+" ", sub))
		}
	}
	if len(names) > 0 {
		sentences += " Common subcommands: " + strings.Join(names, ", ") + "."
	}
	section := fmt.Sprintf("\n### `egressfleet %s`\n\n%s\n", cmd.Use, helpText(cmd))
	for _, paragraph := range []string{sentences, strings.Join(items, "")} {
		if paragraph != "" {
			section += "\n" + strings.TrimSpace(paragraph) + "\n"
		}
	}
	return section
}

// The output of the page's examples and everything after the marker are generated.
func TestReference_IsCurrent(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(referencePage)
	require.NoError(t, err)
	want, _, found := strings.Cut(string(page), generatedMarker)
	require.True(t, found, "the page lacks the generated marker")
	for _, b := range manual.Blocks(want) {
		if b.Language == "console" {
			want = strings.Replace(want, b.Code, transcript(t, b.Code, terminal.Screen{}), 1)
		}
	}
	want += generatedMarker + commandReference(NewCommand(Streams{}, Deps{}))
	if *update {
		require.NoError(t, os.WriteFile(referencePage, []byte(want), 0o600))
		return
	}
	require.Equal(t, want, string(page), "run `make generate`")
}
