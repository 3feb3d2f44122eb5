package cli

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/require"
)

func runnableCommands(cmd *cobra.Command) (all []*cobra.Command) {
	for _, sub := range subcommandsByName(cmd) {
		all = append(all, sub)
		all = append(all, runnableCommands(sub)...)
	}
	return all
}

// changesEveryNamespace is written apart from the declarations, so that a wrong one fails the test.
func changesEveryNamespace(name string) bool {
	isToggle := strings.HasSuffix(name, " pause") || strings.HasSuffix(name, " resume")
	return isToggle || slices.Contains([]string{"drain", "down", "dev clean", "adopt", "gc run", "unpause"}, name)
}

// passFlag runs a command up to its own work, and reports whether it got there.
func passFlag(t *testing.T, name, flag string) (errOut string, ran bool) {
	t.Helper()
	var out strings.Builder
	root := NewCommand(Streams{Out: &out, Err: &out}, fakeDeps(nil))
	cmd, _, err := root.Find(strings.Fields(name))
	require.NoError(t, err)
	cmd.Args = cobra.ArbitraryArgs
	cmd.PersistentPreRunE = nil // run makes the parent's checks later
	cmd.RunE = func(*cobra.Command, []string) error {
		ran = true
		return nil
	}
	root.SetArgs(strings.Fields(name + " " + flag))
	if code := ExitCode(&out, root.ExecuteContext(t.Context())); !ran {
		require.Equal(t, exitUsage, code)
	}
	return out.String(), ran
}

func TestSharedFlags_EveryCommandObeysRefusesOrHidesEach(t *testing.T) {
	t.Parallel()
	root := NewCommand(Streams{}, Deps{})
	for _, cmd := range runnableCommands(root) {
		name := commandName(cmd)
		rules, isDeclared := flagRulesOf(cmd)
		require.True(t, isDeclared, "add %s to flagRulesOf", name)
		help, _, _ := runLine(t, nil, name+" --help")
		require.NotContains(t, help, "true|false", name)
		completions, _, _ := runLine(t, nil, "__complete "+name+" --")

		for _, flag := range []string{"namespace", "output", "temporal-address", "temporal-namespace"} {
			line := name + " --" + flag
			rule := rules.of(cmd, root.Flag(flag))
			require.Equal(t, rule.used, strings.Contains(help, "--"+flag+" string"), line)
			require.Equal(t, rule.used, strings.Contains(completions, "--"+flag+"\t"), line)

			errOut, ran := passFlag(t, name, "--"+flag+"=json")
			require.Equal(t, rule.refusal == "", ran, line)
			require.Equal(t, rule.warning != "", strings.Contains(errOut, "ignores --"+flag), line)
			if flag == "namespace" && changesEveryNamespace(name) {
				require.False(t, ran, line)
			}
		}

		errOut, ran := passFlag(t, name, "")
		require.True(t, ran, name)
		require.Empty(t, errOut, name)
	}
}

func TestSharedFlags_CommandsConnectToTheTemporalThatTheyName(t *testing.T) {
	t.Parallel()
	required := map[string]string{
		"apply": "-f -", "scale": "a --replicas 1", "drain": "--all", "status": "--api 127.0.0.1:1", "rotate": "a",
	}
	for _, cmd := range runnableCommands(NewCommand(Streams{}, Deps{})) {
		if rules, _ := flagRulesOf(cmd); !rules.temporal.used {
			continue
		}
		args, has := required[commandName(cmd)]
		if !has && strings.Contains(cmd.Use, "NAME") {
			args = "a"
		}

		var dialled Temporal
		deps := fakeDeps(nil)
		deps.Connect = func(_ context.Context, to Temporal) (Fleet, func(), error) {
			dialled = to
			return nil, nil, errors.New("refused")
		}
		var out strings.Builder
		in := strings.NewReader("metadata: {name: a}\nspec: {provider: local, port: 3128}")
		root := NewCommand(Streams{In: in, Out: &out, Err: &out}, deps)
		root.SetArgs(strings.Fields("--temporal-address a:1 " + commandName(cmd) + " --temporal-namespace b " + args))
		err := root.ExecuteContext(t.Context())
		require.Equal(t, Temporal{Address: "a:1", Namespace: "b"}, dialled, "%s: %v", commandName(cmd), err)
	}
}

func TestSharedFlags_AFolderIsLeftAloneIfTheyNameAnotherFleet(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("EGRESSFLEET_DEV_DIR", t.TempDir())
	t.Setenv("EGRESSFLEET_TEMPORAL_PORT", "1")
	require.NoError(t, os.WriteFile("bought.txt", []byte("127.0.0.1:2\n"), 0o600))
	_, errOut, code := runLine(t, nil, "init --list bought.txt --health-target 127.0.0.1:1")
	require.Zero(t, code, errOut)

	for _, command := range []string{"down --yes", "restart", "backup b.tar.gz", "dev clean"} {
		for _, flag := range []string{"address 127.0.0.1:2", "address 127.0.0.2:1", "namespace staging"} {
			_, errOut, code := runLine(t, nil, command+" --temporal-"+flag)
			require.Equal(t, exitUsage, code, command)
			require.Contains(t, errOut, "is not that of the fleet")
		}
	}
	for _, line := range []string{
		"down --yes --temporal-address 127.0.0.1:1 --temporal-namespace default -o json",
		"dev clean --temporal-address localhost:1",
	} {
		_, errOut, code := runLine(t, nil, line)
		require.Zero(t, code, errOut)
	}

	// Another server has the port of the stopped fleet.
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer other.Close()
	t.Setenv("EGRESSFLEET_TEMPORAL_PORT", strings.TrimPrefix(other.Addr().String(), "127.0.0.1:"))
	for _, command := range []string{"down --yes", "dev clean"} {
		_, errOut, code = runLine(t, nil, command+" --temporal-address "+other.Addr().String())
		require.Equal(t, exitUsage, code, command)
		require.Contains(t, errOut, "is a running server")
	}
}

func TestEmptyFlag_DoesNotWidenAChange(t *testing.T) {
	t.Parallel()
	for _, line := range []string{"gc run --provider=", "adopt --yes --provider=", "unban a.test --namespace="} {
		_, errOut, code := runLine(t, nil, line)
		require.Equal(t, exitUsage, code, line)
		require.Contains(t, errOut, "is empty")
	}
}
