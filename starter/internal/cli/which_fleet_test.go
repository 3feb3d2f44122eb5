package cli

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/config"
	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/logfile"
	"github.com/egressfleet/egressfleet/starter/internal/statedir"
)

const (
	defaultAddress = "127.0.0.1:7233" // never dialled: fleetMachine connects to fakes
	stagingAddress = "127.0.0.1:7333"
)

// fleetMachine is a directory with several fleets. prod runs at the default address, and staging at another. trial
// has run at the default address, and is stopped.
type fleetMachine struct {
	t    *testing.T
	root string
	// installations says who answers at each address of Temporal.
	installations map[string]string
	// lookupErr makes each Temporal fail to name its installation.
	lookupErr error
	// apiCalls has the folder and the token of each request to an API.
	apiCalls chan string
}

func newFleetMachine(t *testing.T) *fleetMachine {
	t.Helper()
	clearTemporalEnv(t)
	for _, name := range []string{config.EnvAPIPort, config.EnvAPIToken, config.EnvDevDir, envTokensFile} {
		t.Setenv(name, "")
	}
	root, err := folder.RealPath(t.TempDir())
	require.NoError(t, err)
	m := &fleetMachine{
		t: t, root: root, apiCalls: make(chan string, 1),
		installations: map[string]string{defaultAddress: "prod", stagingAddress: "staging"},
	}

	for _, name := range []string{"prod", "staging", "trial", "unstarted"} {
		m.writeSettings(name, name)
		m.write(name+"/state/running.json", "")
		m.write(name+"/token", name+"-token")
	}
	t.Cleanup(m.start("prod", defaultAddress))
	t.Cleanup(m.start("staging", stagingAddress))
	m.start("trial", defaultAddress)()

	m.writeSettings("trial-clone", "trial")
	m.writeSettings("prod-clone", "prod") // or the directory of its worker
	m.writeSettings("staging-clone", "staging")
	m.writeSettings("conflicted", "trial\n<<<<<<< HEAD\n")
	m.writeSettings("unnamed", `""`)
	m.write("elsewhere/pool.yaml", shopPool)
	for link, target := range map[string]string{
		"to-trial.yaml": "trial/pool.yaml", "staging/shared.yaml": "../trial/pool.yaml",
		"trial/project": "../elsewhere", "to-spiders": "trial/spiders",
	} {
		require.NoError(t, os.Symlink(target, filepath.Join(root, link)))
	}
	return m
}

const shopPool = `{kind: Pool, metadata: {name: shop},
  spec: {replicas: 1, template: {spec: {provider: a, port: 3128}}}}`

func (m *fleetMachine) write(name, text string) {
	path := filepath.Join(m.root, name)
	require.NoError(m.t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(m.t, os.WriteFile(path, []byte(text), 0o600))
}

func (m *fleetMachine) writeSettings(dir, installation string) {
	m.write(dir+"/"+folder.SettingsFile, "installation: "+installation)
	m.write(dir+"/pool.yaml", shopPool)
	m.write(dir+"/spiders/other.yaml", strings.Replace(shopPool, "shop", "other", 1))
}

func (m *fleetMachine) start(name, temporal string) (stop func()) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m.apiCalls <- name + " " + r.Header.Get("Authorization")
		_, _ = w.Write([]byte("{}"))
	}))
	m.t.Cleanup(api.Close)
	m.t.Chdir(filepath.Join(m.root, name))
	stop, err := fleetdir.Running{Installation: name, Temporal: temporal, API: api.URL}.Publish()
	require.NoError(m.t, err)
	return stop
}

// run runs a command in dir. reached is the installation that it has changed, if any.
func (m *fleetMachine) run(dir, line string) (reached, out, errOut string, code int) {
	m.t.Chdir(filepath.Join(m.root, dir))
	f := fleetWithPool()
	f.Sweeps = &fakeSweeps{}
	f.installationErr = m.lookupErr
	deps := fakeDeps(f)
	deps.Connect = func(_ context.Context, to Temporal) (Fleet, func(), error) {
		server, _, err := resolveFleet(to)
		f.installation = m.installations[server.Options.HostPort]
		return f, func() {}, err
	}
	var o, e strings.Builder
	cmd := NewCommand(Streams{In: strings.NewReader(shopPool), Out: &o, Err: &e}, deps)
	cmd.SetArgs(strings.Fields(line))
	code = ExitCode(&e, cmd.ExecuteContext(m.t.Context()))
	if len(f.calls) > 0 {
		reached = f.installation
	}
	return reached, o.String(), strings.ReplaceAll(e.String(), m.root, ""), code
}

func TestCommands_ChangeOnlyTheFleetThatIsMeant(t *testing.T) {
	const (
		scale        = "scale shop --replicas 1"
		trialStopped = "/trial: the fleet of this folder is not running"
		port         = config.EnvTemporalPort
	)
	for _, c := range []struct {
		variable, dir, line string
		reached             string
		code                int
		errOut              string // empty if no installation is named
	}{
		{"", "staging", scale, "staging", 0, ""},
		{"", "staging/spiders", scale, "staging", 0, "acting on the installation staging"},
		{"", ".", scale, "prod", 0, "acting on the installation prod"},
		{"", "trial", scale, "", exitUnavailable, "is not running"},
		{"", "trial/spiders", scale, "", exitUnavailable, trialStopped},
		{"", "trial/spiders", "get pools", "", exitUnavailable, trialStopped},
		{"", "trial/project", scale, "", exitUnavailable, trialStopped},
		{"", "to-spiders", scale, "", exitUnavailable, trialStopped},

		{"", ".", "apply -f staging/pool.yaml", "staging", 0, "installation staging"},
		{"", ".", "delete -f staging/pool.yaml", "staging", 0, "installation staging"},
		{"", ".", "apply -f staging/spiders -f elsewhere/pool.yaml", "staging", 0, "installation staging"},
		{"", "staging/spiders", "apply -f ../pool.yaml", "staging", 0, "installation staging"},
		{"", "staging", "apply -f ../elsewhere/pool.yaml", "staging", 0, ""},
		{"", "staging", "apply -f shared.yaml", "staging", 0, ""},
		{"", "staging", "apply -f -", "staging", 0, ""},
		{"", ".", "apply -f trial/pool.yaml", "", exitUnavailable, trialStopped},
		{"", ".", "apply -f to-trial.yaml", "", exitUnavailable, trialStopped},
		{"", ".", "apply -f to-spiders/../pool.yaml", "", exitUnavailable, trialStopped},
		{"", ".", "apply -f trial/project/pool.yaml", "", exitUnavailable, trialStopped},
		{"", "prod", "apply -f ../trial/pool.yaml", "", exitUsage, "fleet of /prod or that of /trial;"},
		{"", ".", "delete -f prod/pool.yaml -f staging/spiders", "", exitUsage, "fleet of /prod or that of /staging;"},

		{"", "trial-clone", "delete pool shop", "", exitUnavailable, "installation trial, but prod answers"},
		{"", "trial-clone/spiders", scale, "", exitUnavailable, "installation trial, but prod answers"},
		{"", ".", "apply -f trial-clone/pool.yaml", "", exitUnavailable, "installation trial, but prod answers"},
		{"", "conflicted", scale, "", exitUsage, "invalid YAML"},
		{"", "prod-clone", scale, "prod", 0, "installation prod"},
		{"", "unnamed", scale, "prod", 0, "installation prod"},
		{"", "staging", "apply -f ../staging-clone/pool.yaml", "staging", 0, ""},
		{"", "staging-clone", "apply -f ../staging/pool.yaml", "staging", 0, "installation staging"},

		{"", "prod", "apply -f ../trial/pool.yaml --temporal-address " + stagingAddress, "staging", 0, ""},
		{"TEMPORAL_ADDRESS=" + stagingAddress, ".", scale, "staging", 0, ""},
		{"TEMPORAL_ADDRESS=" + stagingAddress, "prod", scale, "prod", 0, ""},
		{"TEMPORAL_ADDRESS=" + stagingAddress, "trial-clone", scale, "staging", 0, "installation staging"},
		{"TEMPORAL_ADDRESS=" + defaultAddress, "trial/spiders", scale, "prod", 0, "installation prod"},
		{port + "=7333", "prod", scale, "prod", 0, ""},
		{port + "=7333", "trial/spiders", scale, "staging", 0, "installation staging"},
		{port + "=7233", "trial/spiders", scale, "", exitUnavailable, trialStopped},
		{port + "=7233", "unstarted/spiders", scale, "", exitUnavailable, "installation unstarted, but prod answers"},
		{port + "=7233", "trial-clone", scale, "", exitUnavailable, "installation trial, but prod answers"},
	} {
		t.Run(c.variable+" "+c.line+" in "+c.dir, func(t *testing.T) {
			m := newFleetMachine(t)
			if name, value, ok := strings.Cut(c.variable, "="); ok {
				t.Setenv(name, value)
			}
			reached, out, errOut, code := m.run(c.dir, c.line)
			require.Equal(t, c.reached, reached, errOut)
			require.Equal(t, c.code, code, errOut)
			require.Contains(t, errOut, c.errOut)
			require.NotContains(t, out, "installation")
			if c.errOut == "" {
				require.NotContains(t, errOut, "installation")
			}
		})
	}
}

func TestCommands_NameTheInstallationOnlyIfTheyChangeIt(t *testing.T) {
	m := newFleetMachine(t)
	for line, changes := range map[string]bool{
		"rotate shop": true, "replace shop-1": true, "delete shop-1": true, "gc pause": true, "gc run": true,
		"health run": true, "drift run": true, "open run": true, "adopt --yes": true, "drain --all": true,
		"get": false, "describe shop-1": false, "gc plan": false, "gc status": false,
	} {
		_, _, errOut, _ := m.run(".", line)
		require.Equal(t, changes, strings.Contains(errOut, "acting on the installation prod"), line)
	}
}

func TestCommands_RefuseAnotherFleetAtTheAddressOfARunningFolder(t *testing.T) {
	m := newFleetMachine(t)
	m.installations[stagingAddress] = "intruder"
	reached, _, errOut, code := m.run("staging", "delete pool shop")
	require.Empty(t, reached)
	require.Equal(t, exitUnavailable, code)
	require.Contains(t, errOut, "installation staging, but intruder answers")
}

func TestCommands_ChangeOnlyARunningFolderWhileTemporalCannotNameItsInstallation(t *testing.T) {
	m := newFleetMachine(t)
	m.lookupErr = context.DeadlineExceeded
	for dir, want := range map[string]string{"staging": "staging", "staging/spiders": "staging", "trial-clone": ""} {
		reached, _, errOut, _ := m.run(dir, "scale shop --replicas 1")
		require.Equal(t, want, reached, "%s: %s", dir, errOut)
	}
}

func TestCommands_PreferADevFleetThatRunsBelowAFolder(t *testing.T) {
	m := newFleetMachine(t)
	m.installations[defaultAddress] = statedir.DevInstallation
	name := filepath.Join("staging/spiders", statedir.DefaultDevDir, statedir.LogDir, statedir.ServerLog)
	m.write(name, "")
	log, err := logfile.Append(filepath.Join(m.root, name))
	require.NoError(t, err)
	reached, _, _, _ := m.run("staging/spiders", "rotate shop")
	require.Equal(t, statedir.DevInstallation, reached)

	require.NoError(t, log.Close())
	reached, _, _, _ = m.run("staging/spiders", "rotate shop")
	require.Equal(t, "staging", reached)
}

func TestCommands_PassOverADirectoryThatAllUsersShare(t *testing.T) {
	m := newFleetMachine(t)
	require.NoError(t, os.Chmod(filepath.Join(m.root, "staging"), os.ModeSticky|os.ModePerm))
	for dir, want := range map[string]string{"staging/spiders": "prod", "staging": "staging"} {
		reached, _, _, _ := m.run(dir, "rotate shop")
		require.Equal(t, want, reached, dir)
	}
}

func TestCommands_DoNotEnterTheFolderOfAnotherUser(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give a file away")
	}
	m := newFleetMachine(t)
	const otherUser = 12345
	for _, name := range []string{"prod", "staging/" + folder.SettingsFile} {
		err := os.Chown(filepath.Join(m.root, name), otherUser, otherUser)
		if errors.Is(err, syscall.EINVAL) {
			t.Skip("this user namespace has no other user")
		}
		require.NoError(t, err)
	}
	for _, line := range []string{"rotate shop", "restart", "token list"} {
		reached, _, errOut, code := m.run("staging/spiders", line)
		require.Empty(t, reached)
		require.NotZero(t, code)
		require.Contains(t, errOut, "another user", line)
	}
	reached, _, _, _ := m.run(".", "apply -f prod/pool.yaml")
	require.Equal(t, "prod", reached, "it has the default address")
	reached, _, _, _ = m.run("staging", "rotate shop")
	require.Equal(t, "staging", reached)
}

func TestCompletion_OffersNothingOfAnotherFleet(t *testing.T) {
	m := newFleetMachine(t)
	for dir, offers := range map[string]bool{"staging/spiders": true, "trial/spiders": false, "trial-clone": false} {
		_, out, _, _ := m.run(dir, "__complete scale s")
		require.Equal(t, offers, strings.Contains(out, "shop"), dir)
	}
}

func TestAPICommands_UseTheFolderAbove(t *testing.T) {
	m := newFleetMachine(t)
	t.Setenv(config.EnvAPIPort, "1") // stands in for the default, and is not the folder's
	_, _, errOut, _ := m.run("staging/spiders", "unpause shop.example")
	require.Contains(t, errOut, "127.0.0.1:1 cannot be reached")

	found, _ := fleetdir.Find()
	t.Setenv(config.EnvAPIPort, strings.TrimPrefix(found.LastRun().API, "http://127.0.0.1:"))
	m.write("staging/spiders/token", "own-token")
	for flag, token := range map[string]string{"": "staging-token", " --api-token-file token": "own-token"} {
		_, _, errOut, code := m.run("staging/spiders", "unpause shop.example"+flag)
		require.Zero(t, code, errOut)
		require.Equal(t, "staging Bearer "+token, <-m.apiCalls)
		require.Contains(t, errOut, "acting on the installation staging")
	}

	m.write("trial/state/running.json", `{"api": "`+found.LastRun().API+`"}`)
	_, out, _, code := m.run("trial/spiders", "status")
	require.Equal(t, exitUnavailable, code)
	require.Contains(t, out, "is not running")
	require.Empty(t, m.apiCalls)
}

func TestFolderCommands_WorkBelowTheFolder(t *testing.T) {
	t.Setenv(envTokensFile, "")
	root := t.TempDir()
	spiders := filepath.Join(root, "spiders")
	require.NoError(t, os.Mkdir(spiders, 0o700))
	_, errOut, code := runLine(t, nil, "init --provider local --health-target 127.0.0.1:443 "+root)
	require.Zero(t, code, errOut)
	below := func(line string) (string, int) {
		t.Chdir(spiders)
		out, errOut, code := runLine(t, nil, line)
		return out + errOut, code
	}

	out, code := below("backup b.tar.gz")
	require.Zero(t, code, out)
	require.Contains(t, out, "using the fleet folder ")
	require.FileExists(t, filepath.Join(spiders, "b.tar.gz"))

	below("token create job --scope read")
	below("token create other --scope read --file own.yaml")
	require.FileExists(t, filepath.Join(spiders, "own.yaml"))
	out, _ = below("token list -o name")
	require.Equal(t, "token/admin\ntoken/job\n", out)

	out, code = below("down --yes ../secrets")
	require.Equal(t, exitUsage, code)
	require.Contains(t, out, "has no egressfleet.yaml")
}
