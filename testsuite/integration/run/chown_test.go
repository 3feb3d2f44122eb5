//go:build tools

package run

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ownersCase is a copy of a folder of the user nameless, in which root has changed something.
type ownersCase struct {
	// script runs as root in the folder, whose parent is $BASE. Only root can use what it creates.
	script string
	env    string // a variable for the CLI, in which $BASE is expanded
	want   string // a part of the advice, in which $BASE is expanded
}

// ownersFolderName needs quotes in a shell.
const ownersFolderName = "ann's $crawl"

// prepare returns the case's $BASE, and a function that returns the output of the CLI there.
func (c ownersCase) prepare(t *testing.T, f *folder) (base string, cli func(args ...string) string) {
	t.Helper()
	base = t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(base), 0o755))
	dir := filepath.Join(base, ownersFolderName)
	setup := exec.Command("sh", "-ec", `cp -a "$0" "$1"; cd "$1"; umask 077; `+c.script, f.Dir, dir)
	setup.Env = append(os.Environ(), "BASE="+base)
	out, err := setup.CombinedOutput()
	require.NoError(t, err, "%s", out)

	return base, func(args ...string) string {
		cmd := f.asUser(args...)
		// As under "sudo -u", it is root who enters the folder. Go would change the user first.
		asUser := exec.Command("setpriv", "--reuid=54321", "--regid=54321", "--clear-groups", cmd.Path)
		asUser.Args = append(asUser.Args, args...)
		asUser.Dir = dir
		asUser.Env = cmd.Env
		if c.env != "" {
			asUser.Env = append(asUser.Env, strings.ReplaceAll(c.env, "$BASE", base))
		}
		out, _ := asUser.CombinedOutput()
		return string(out)
	}
}

var printedChown = regexp.MustCompile(`sudo (chown .*)`)

func TestUsers_ThePrintedChownRepairsTheFolder(t *testing.T) {
	f := newUsersFolder(t)
	const quoted = `'$BASE/ann'\''s $crawl`
	for name, c := range map[string]ownersCase{
		"state": {
			script: "mkdir state/gateway; touch state/gateway/budgets.json",
			want:   "-R 54321:54321 " + quoted + "/state'",
		},
		"file": {script: "chown 0 pool.yaml", want: "54321:54321 " + quoted + "/pool.yaml'"},
		"link within the folder": {
			script: "mv pool.yaml real.yaml; chown 0 real.yaml; ln -s real.yaml pool.yaml",
			want:   "54321:54321 " + quoted + "/real.yaml'",
		},
		"absolute path through a link": {
			script: `ln -s "$PWD" ../link; echo 127.0.0.1:9 >list`, env: "EGRESSFLEET_GATEWAY_UPSTREAMS_FILE=$BASE/link/list",
			want: "54321:54321 " + quoted + "/list'",
		},
		"secrets": {
			script: "mkdir -p secrets/lists; echo 127.0.0.1:9 >secrets/lists/a; chown 54321 secrets",
			env:    "EGRESSFLEET_GATEWAY_UPSTREAMS_FILE=secrets/lists/a", want: "-R 54321:54321 " + quoted + "/secrets/lists'",
		},
		"closed parent": {script: "mkdir state/gateway; chmod 700 ..", want: "-R 54321:54321 " + quoted + "/state'"},
		"state of the gateway elsewhere": {
			script: "install -d -o 54321 ../counts; touch ../counts/budgets.json",
			env:    "EGRESSFLEET_GATEWAY_STATE_DIR=$BASE/counts", want: "54321:54321 $BASE/counts/budgets.json",
		},
		"state behind a link": {
			script: "mv state ../disk; ln -s ../disk state; touch state/backends.json",
			want:   "54321:54321 $BASE/disk/backends.json",
		},
	} {
		t.Run(name, func(t *testing.T) {
			base, cli := c.prepare(t, f)
			said := cli("doctor")
			chown := printedChown.FindStringSubmatch(said)
			require.NotNil(t, chown, said)
			require.Equal(t, "chown "+strings.ReplaceAll(c.want, "$BASE", base), chown[1])

			out, err := exec.Command("sh", "-c", chown[1]).CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.NotContains(t, cli("doctor"), "cannot use these files")
		})
	}
}

func TestUsers_AreNotToldToChownWhatIsNotTheirFleets(t *testing.T) {
	f := newUsersFolder(t)
	const list = "EGRESSFLEET_GATEWAY_UPSTREAMS_FILE="
	for name, c := range map[string]ownersCase{
		"closed directory elsewhere": {
			script: "mkdir ../private; touch ../private/list", env: list + "$BASE/private/list",
			want: "ask the owner of $BASE/private for access",
		},
		"file elsewhere": {script: "touch ../list", env: list + "../list", want: "ask the owner of ../list for access"},
		"link to a closed directory": {
			script: "mkdir ../private; ln -s ../../private secrets/lists", env: list + "secrets/lists/a",
			want: "ask the owner of secrets/lists for access",
		},
		"link to a file": {script: "touch ../list; ln -s ../list list", env: list + "list", want: "ask the owner of list"},
		"hard link":      {script: "touch ../list; ln ../list list", env: list + "list", want: "ask the owner of list"},
		"directory in a folder that is a home": {
			script: "mkdir backups", env: list + "backups/list", want: "ask the owner of backups for access",
		},
		"closed parent": {
			script: "chmod 700 ..", env: list + "$BASE/" + ownersFolderName + "/list",
			want: "ask the owner of $BASE for access",
		},
		"state that is a link": {
			script: "rm -r state; mkdir ../disk; ln -s ../disk state", want: "run the command as the owner of state",
		},
		"state directory that a setting names": {
			script: "mkdir -m 755 ../var", env: "EGRESSFLEET_GATEWAY_STATE_DIR=$BASE/var",
			want: "run the command as the owner of $BASE/var",
		},
		"state of a service": {script: "chown -R 54322 state", want: "run the command as the owner of state"},
		"folder of a service": {
			script: "chown -R 54322 .; chmod 755 .; chown 0 pool.yaml", want: "run the command as the folder's owner, 54322",
		},
		"folder of root": {script: "chown -R 0 .; chmod 755 .", want: "run the command as the folder's owner, root"},
	} {
		t.Run(name, func(t *testing.T) {
			c.script = "install -d -o 54321 secrets; " + c.script
			base, cli := c.prepare(t, f)
			said := cli("doctor")
			require.Contains(t, said, strings.ReplaceAll(c.want, "$BASE", base))
			require.NotContains(t, said, "chown")
		})
	}
}

func TestUsers_AreToldToChownADevDirectoryOnlyIfDevMadeIt(t *testing.T) {
	f := newUsersFolder(t)
	for script, hasChown := range map[string]bool{
		"mkdir other":        false,
		"mkdir -m 755 other": false,
		"mkdir -m 755 other; touch other/egressfleet-dev.lock": true,
	} {
		_, cli := ownersCase{script: script, env: "EGRESSFLEET_DEV_DIR=other"}.prepare(t, f)
		said := cli("dev", "clean")
		require.Contains(t, said, "cannot use these files of root", script)
		require.Equal(t, hasChown, strings.Contains(said, "chown"), said)
	}
}
