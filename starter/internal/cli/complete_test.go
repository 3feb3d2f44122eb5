package cli

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestCompletion_OffersNames(t *testing.T) {
	t.Parallel()
	const end = ":4\nCompletion ended with directive: ShellCompDirectiveNoFileComp\n"
	for line, want := range map[string]string{
		"get ":                     "runs\tRunning at gcp\nwaits\tPending at gcp\n",
		"describe ":                "runs\tRunning at gcp\nwaits\tPending at gcp\n",
		"explain ":                 "runs\tRunning at gcp\nwaits\tPending at gcp\n",
		"timeline runs ":           "",
		"delete runs ":             "waits\tPending at gcp\n",
		"hold runs waits ":         "",
		"replace -n crawl ":        "six\tRunning at local\n",
		"retry --namespace crawl ": "six\tRunning at local\n",
		"resume -n ":               "crawl\ndefault\n",
		"get -o ":                  "table\nwide\njson\nyaml\nname\n",
		"drain --provider ":        "gcp\nlocal\n",
		"gc run --provider ":       "gcp\nlocal\n",
		"completion ":              "bash\nzsh\nfish\n",
		// The shell filters by prefix.
		"get --temporal-address nowhere r": "runs\tRunning at gcp\nwaits\tPending at gcp\n",
	} {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"__complete"}, strings.Split(line, " ")...)
			out, errOut, code := run(t.Context(), fleetOfThree(), "", args...)
			require.Zero(t, code, errOut)
			require.Equal(t, want+strings.SplitAfter(end, "\n")[0], out)
		})
	}
}

func TestCompletion_IsSilentOnConnectError(t *testing.T) {
	t.Parallel()
	var out, errOut strings.Builder
	cmd := NewCommand(Streams{In: strings.NewReader(""), Out: &out, Err: &errOut}, Deps{
		Connect: func(ctx context.Context, _ Temporal) (Fleet, func(), error) {
			_, bounded := ctx.Deadline()
			require.True(t, bounded)
			return nil, nil, errors.New("connection refused")
		},
		Now: time.Now, Every: noTicks, After: time.After,
	})
	cmd.SetArgs([]string{"__complete", "get", ""})
	require.NoError(t, cmd.ExecuteContext(t.Context()))
	require.Equal(t, ":4\n", out.String())
	require.NotContains(t, errOut.String(), "connection refused")
}

func TestCompletion_PrintsScriptPerShell(t *testing.T) {
	t.Parallel()
	for shell, want := range map[string]string{
		"bash": "complete -o default -F __start_egressfleet egressfleet",
		"zsh":  "#compdef egressfleet", "fish": "complete -c egressfleet",
	} {
		out, errOut, code := run(t.Context(), nil, "", "completion", shell)
		require.Zero(t, code, errOut)
		require.Contains(t, out, want)
	}
	_, errOut, code := run(t.Context(), nil, "", "completion", "tcsh")
	require.Equal(t, exitUsage, code)
	require.Contains(t, errOut, `"tcsh" is not supported; use bash, zsh or fish`)
}

func TestHelp_ListsExitCodes(t *testing.T) {
	t.Parallel()
	out, errOut, code := run(t.Context(), nil, "", "help", "exit-codes")
	require.Zero(t, code, errOut)
	for _, m := range exitMeanings() {
		require.Contains(t, out, m.Meaning)
	}
	require.Regexp(t, `\n  124 .*\n  125 .*\n  126 .*\n  127 `, out)
}

func TestCompletion_RegistersTheNameItWasCalledBy(t *testing.T) {
	t.Parallel()
	for calledAs, want := range map[string]string{
		"bin/ef": "ef", "./egressfleet-linux-amd64": "egressfleet-linux-amd64",
		"egressfleet (1)": "egressfleet",
	} {
		var out strings.Builder
		cmd := NewCommand(Streams{Out: &out}, Deps{CalledAs: calledAs})
		cmd.SetArgs([]string{"completion", "bash"})
		require.NoError(t, cmd.ExecuteContext(t.Context()))
		require.Contains(t, out.String(), "complete -o default -F __start_"+want+" "+want+"\n")
	}
}
