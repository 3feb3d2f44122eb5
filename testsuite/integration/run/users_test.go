//go:build tools

package run

import (
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// nameless is a user and a group that /etc/passwd and /etc/group lack.
const nameless = 54321

// newUsersFolder returns a folder of the user nameless, who has copies of the programs.
func newUsersFolder(t *testing.T) *folder {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	t.Parallel()
	f := newFolder(t)
	programs := t.TempDir() // the checkout may be out of that user's reach
	for _, name := range []string{"egressfleet", "egressfleet-worker", "temporal"} {
		out, err := exec.Command("cp", "-L", filepath.Join(f.Bin, name), programs).CombinedOutput()
		require.NoError(t, err, "%s", out)
	}
	f.Bin = programs
	require.NoError(t, os.Chmod(filepath.Dir(f.Dir), 0o755))
	require.NoError(t, os.Remove(f.Path("bin")))
	require.NoError(t, os.Chown(f.Dir, nameless, nameless))
	f.Run("egressfleet", "init", "--provider", "local", "--health-target", "127.0.0.1:443")
	return f
}

// asUser returns a command of the user nameless, without USER and HOME.
func (f *folder) asUser(args ...string) *exec.Cmd {
	cmd := f.Command("egressfleet", args...)
	cmd.Env = slices.DeleteFunc(cmd.Env, func(line string) bool {
		return strings.HasPrefix(line, "USER=") || strings.HasPrefix(line, "HOME=")
	})
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nameless, Gid: nameless}}
	return cmd
}

func (f *folder) runAsUser(wantCode int, args ...string) string {
	f.T.Helper()
	cmd := f.asUser(args...)
	out, _ := cmd.CombinedOutput()
	require.Equal(f.T, wantCode, cmd.ProcessState.ExitCode(), "%s", out)
	return string(out)
}

func (f *folder) runWithoutPagesAsUser() {
	f.T.Helper()
	require.Contains(f.T, f.runAsUser(123, "run", "--", "true"), fleettest.NoPageServed)
}

// filesOfRoot leaves out links and sockets, which keep no one from anything.
func (f *folder) filesOfRoot() (paths []string) {
	require.NoError(f.T, filepath.WalkDir(f.Dir, func(path string, entry fs.DirEntry, err error) error {
		require.NoError(f.T, err)
		info, err := entry.Info()
		if err == nil && info.Sys().(*syscall.Stat_t).Uid == 0 && (info.IsDir() || info.Mode().IsRegular()) {
			paths = append(paths, path)
		}
		return err
	}))
	return paths
}

func TestUsers_NeedNoNameAndNoHome(t *testing.T) {
	f := newUsersFolder(t)
	f.runAsUser(0, "doctor")
	f.runWithoutPagesAsUser()

	closedHome := f.asUser("run", "--", "true")
	home := filepath.Join(t.TempDir(), "root")
	require.NoError(t, os.Mkdir(home, 0o700))
	closedHome.Env = append(closedHome.Env, "HOME="+home)
	out, err := closedHome.CombinedOutput()
	require.EqualError(t, err, "exit status 123", "%s", out)
	require.Contains(t, string(out), fleettest.NoPageServed)

	for command, ready := range map[string]string{"up": "egressfleet is ready", "dev": "curl"} {
		fleet := fleettest.Start(t, f.asUser(command))
		fleet.WaitUntil(func() bool { return strings.Contains(fleet.Log.String(), ready) })
		fleet.Interrupt()
	}
	f.runAsUser(0, "dev", "clean")
}

func TestUsers_ASummaryOfRootIsNamedWithItsChown(t *testing.T) {
	f := newUsersFolder(t)
	f.Write("last.json", "{}")
	require.Contains(t, f.runAsUser(125, "run", "--summary", "last.json", "--", "true"),
		"sudo chown 54321:54321 "+f.Path("last.json"))

	// The next run would overwrite the file.
	elsewhere := filepath.Join(t.TempDir(), "passwd")
	require.NoError(t, os.WriteFile(elsewhere, nil, 0o600))
	require.NoError(t, os.Symlink(elsewhere, f.Path("link.json")))
	for _, path := range []string{elsewhere, "link.json"} {
		require.Contains(t, f.runAsUser(125, "run", "--summary", path, "--", "true"), "another user; choose another file")
	}
}

func TestUsers_RootLeavesTheFolderToItsOwner(t *testing.T) {
	f := newUsersFolder(t)
	require.Empty(t, f.filesOfRoot(), "after init")
	f.RunWithoutPages("--summary", "last.json", "--", "true")
	require.Empty(t, f.filesOfRoot(), "after run")
	for _, args := range [][]string{
		{"doctor", "--create", "--yes"},
		{"token", "create", "shop", "--scope", "gateway"},
		{"ca", "create", "keys/ca"},
		{"down"},
	} {
		f.Run("egressfleet", args...)
		require.Empty(t, f.filesOfRoot(), "after %v", args)
	}
	f.StartFleet("up").Interrupt()
	f.Run("egressfleet", "down") // local proxies are root's own processes
	require.Empty(t, f.filesOfRoot(), "after up")
	f.runWithoutPagesAsUser()
}

func TestUsers_RootKeepsWhatIsNotTheFleets(t *testing.T) {
	f := newUsersFolder(t)
	elsewhere := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(elsewhere, nil, 0o600))
	require.NoError(t, os.Symlink(elsewhere, f.Path("state/symbolic")))
	require.NoError(t, os.Link(elsewhere, f.Path("state/hard")))
	f.Write("notes", "")
	f.Run("egressfleet", "down")
	require.Equal(t, []string{f.Path("notes"), f.Path("state/hard")}, f.filesOfRoot())
}

func TestUsers_FilesOfRootAreNamedWithTheirChown(t *testing.T) {
	f := newUsersFolder(t)
	chown := "sudo chown -R 54321:54321 " + f.Path("state")
	require.NoError(t, os.Mkdir(f.Path("state/gateway"), 0o700))
	require.NoError(t, os.Chown(f.Path("state/gateway"), nameless, nameless))
	f.Write("state/gateway/budgets.json", "{}")
	require.Contains(t, f.runAsUser(125, "run", "--", "true"), chown)
	require.Contains(t, f.runAsUser(1, "up"), chown)
	require.Contains(t, f.runAsUser(1, "doctor"), chown)
	require.False(t, f.Exists("state/temporal.db"))

	require.NoError(t, os.Chown(f.Path("state"), 0, 0))
	require.Contains(t, f.runAsUser(125, "run", "--", "true"), chown)
	for _, command := range []string{"up", "down", "doctor"} {
		require.Contains(t, f.runAsUser(1, command), chown, command)
	}
}

func TestUsers_ShareAVolumeOfRootByItsGroup(t *testing.T) {
	f := newUsersFolder(t)
	require.NoError(t, os.RemoveAll(f.Path("state")))
	out, err := exec.Command("sh", "-c", `chown -R 0:54321 "$0" && chmod -R g+rwX "$0"`, f.Dir).CombinedOutput()
	require.NoError(t, err, "%s", out)
	f.runWithoutPagesAsUser()

	f.Write("state/doctor-report.json", "") // which no fleet reads
	f.runWithoutPagesAsUser()
}

func TestRun_BlamesAnEmptyCAStoreOnThisMachine(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux takes its CA store from variables")
	}
	t.Parallel()
	site := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(site.Close)
	f := newFolder(t)
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true)
	f.Setenv("SSL_CERT_FILE", os.DevNull)
	f.Setenv("SSL_CERT_DIR", t.TempDir())
	f.Run("egressfleet", "init", "--provider", "local", "--health-target", "127.0.0.1:443")
	r := f.startShell()
	require.Contains(t, r.Log.String(), "warning: this machine has no CA certificates")
	require.Equal(t, "failed", r.ask("curl -s "+site.URL+" || echo failed"))
	r.endWithoutPages()
	require.Regexp(t, "TLS error for .*the gateway's machine has no CA certificates", r.Log.String())
}

func TestUsers_UpContinuesItsFleetDespiteAFileOfRoot(t *testing.T) {
	f := newUsersFolder(t)
	f.StartFleet("up").Interrupt()
	require.NoError(t, os.Chown(f.Path("pool.yaml"), 0, 0))
	up := fleettest.Start(t, f.asUser("up"))
	up.WaitUntil(func() bool { return strings.Contains(up.Log.String(), "starting the worker") })
	require.Regexp(t, `warning: .*sudo chown 54321:54321 \S+/pool.yaml`, up.Log.String())
	_ = up.Stop(os.Interrupt)
}
