//go:build tools

package packaging

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

const (
	oldRelease = "v1.2.3-rc.1"
	newRelease = "v1.2.3"

	installPage = "docs/runbooks/install.md"
	fleetFolder = "/var/lib/egressfleet"
	// cli runs a command in the fleet folder as the service user, as installPage does.
	cli = "sudo -iu egressfleet egressfleet "
)

// format has the commands of one package manager.
type format struct {
	extension string
	install   string // followed by a file; also upgrades
	reinstall string // the flag with which install accepts the installed version
	remove    string
	purge     string // empty if there is no such step
	files     string // lists the installed paths
}

func formats() []format {
	return []format{
		{
			extension: "deb",
			install:   "apt-get install -y -q",
			reinstall: "--reinstall",
			remove:    "apt-get remove -y -q egressfleet",
			purge:     "apt-get purge -y -q egressfleet",
			files:     "dpkg --listfiles egressfleet",
		},
		{
			// On Debian, rpm's database does not know the dependencies, although they are installed.
			extension: "rpm",
			install:   "rpm --upgrade --nodeps",
			reinstall: "--replacepkgs",
			remove:    "rpm --erase egressfleet",
			files:     "rpm --query --list egressfleet",
		},
	}
}

func (f format) installing(release string) string {
	return f.install + " /packages/" + release + "." + f.extension
}

func TestPackages(t *testing.T) {
	packages := t.TempDir()
	require.NoError(t, os.Chmod(packages, 0o755)) // apt reads as its own user
	buildPackages(t, packages, oldRelease)
	buildPackages(t, packages, newRelease)

	for _, f := range formats() {
		t.Run(f.extension, func(t *testing.T) {
			m := boot(t, packages)
			installStartsNothing(m, f)
			shellsComplete(m)
			c := createFleet(m)
			upgradeLosesNoRequest(m, f, c)
			failedReloadKeepsFleet(m, f, c)
			removalKeepsFolder(m, f)
			fleetWorksAfterNewInstall(m, c)
			downLeavesNothingToWarnAbout(m, f)
		})
	}
	t.Run("deb obeys the administrator", func(t *testing.T) {
		m := boot(t, packages)
		deb := formats()[0]
		m.run("useradd --system --home-dir " + fleetFolder + " --gid users --shell /bin/sh egressfleet")
		m.run(deb.installing(oldRelease))
		require.Equal(t, "egressfleet users 700", m.run("stat --format '%U %G %a' "+fleetFolder))
		createFleet(m)

		m.run(`printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d`)
		m.run(deb.installing(newRelease))
		require.Equal(t, oldRelease, workerVersion(m))
	})
	t.Run("timer of a nightly crawl", func(t *testing.T) {
		m := boot(t, packages)
		m.run(formats()[0].installing(newRelease))
		timerStopsTheCrawlCleanly(m)
	})
	t.Run("two units in one folder", func(t *testing.T) {
		m := boot(t, packages)
		m.run(formats()[0].installing(newRelease))
		secondUnitOutlivesTheFirst(m)
	})
	t.Run("service without a package", func(t *testing.T) {
		m := boot(t, packages)
		// The package has what `make install DESTDIR=bin/stage` and a checkout would provide.
		m.run("dpkg-deb --extract /packages/" + newRelease + `.deb /root/deb
			cd /root; mkdir -p bin/stage/usr/local deploy/package
			mv deb/usr/{bin,libexec} bin/stage/usr/local
			mv deb/usr/lib/systemd/system/egressfleet.service deploy/package`)
		m.run("cd /root; make() { :; }\n" + fleettest.ShellBlock(t, installPage, "DESTDIR"))
		m.run("cd /root\n" + fleettest.ShellBlock(t, installPage, "useradd"))
		c := createFleet(m)
		c.during(func() { m.run("systemctl reload egressfleet") })
	})
	t.Run("deb installs without a running systemd", func(t *testing.T) {
		root := newRoot(t)
		inRoot := []string{"unshare", "--net", "dpkg", "--root", root}
		onHost(t, append(inRoot, "--install", filepath.Join(packages, newRelease+".deb"))...)
		require.DirExists(t, filepath.Join(root, fleetFolder))
		onHost(t, append(inRoot, "--purge", "egressfleet")...)
		require.NoFileExists(t, filepath.Join(root, "usr/bin/egressfleet"))
	})
}

// buildPackages writes RELEASE.deb and RELEASE.rpm into dir, with the code that `make dist` uses.
func buildPackages(t *testing.T, dir, release string) {
	t.Helper()
	bin := t.TempDir()
	stamp := "-X github.com/egressfleet/egressfleet/internal/telemetry.stamped=" + release
	onHost(t, "go", "build", "-buildvcs=false", "-ldflags=-s -w "+stamp, "-o", bin,
		fleettest.CLIPackage, fleettest.WorkerPackage)
	// In dist/ the CLI has another name, which must not end up in the completions.
	platform := "linux-" + runtime.GOARCH
	cli := filepath.Join(bin, "egressfleet-"+platform)
	require.NoError(t, os.Rename(filepath.Join(bin, "egressfleet"), cli))
	onHost(t, "env", "VERSION="+release, "tools/release.sh", "packages", filepath.Join(dir, release),
		platform, cli, filepath.Join(bin, "egressfleet-worker"))
}

func installStartsNothing(m *machine, f format) {
	require.Contains(m.t, m.run(f.installing(oldRelease)), cli+"init")
	require.Subset(m.t, strings.Fields(m.run(f.files)), []string{
		"/usr/bin/egressfleet",
		"/usr/bin/egressfleet-worker",
		"/usr/libexec/egressfleet/temporal",
		"/usr/share/doc/egressfleet/LICENSE",
		"/usr/share/doc/egressfleet/THIRD_PARTY_LICENCES",
		"/usr/share/doc/egressfleet/temporal/LICENSE",
		"/usr/share/doc/egressfleet/temporal/THIRD_PARTY_LICENCES",
	})
	require.Equal(m.t, "egressfleet egressfleet 700", m.run("stat --format '%U %G %a' "+fleetFolder))
	require.Empty(m.t, m.run("systemd-analyze verify egressfleet.service"))
	require.Equal(m.t, "disabled", unitProperty(m, "UnitFileState"))
	require.Equal(m.t, "inactive", unitProperty(m, "ActiveState"))
	require.False(m.t, m.succeeds("systemctl start egressfleet"), "there is no fleet to start")
}

func shellsComplete(m *machine) {
	require.Contains(m.t, m.run(`fish -c 'complete --do-complete "egressfleet resta"'`), "restart")
	require.Equal(m.t, "_egressfleet", m.run(`zsh -c 'fpath+=/usr/share/zsh/site-functions
		autoload compinit; compinit -D; echo $_comps[egressfleet]'`))
	require.Contains(m.t, m.run(`bash -c '. /usr/share/bash-completion/bash_completion
		_completion_loader egressfleet; complete -p egressfleet'`), "__start_egressfleet")
}

// allowLoopback lets a user's new folder reach the tests' sites.
func (m *machine) allowLoopback(user, folder string) {
	m.run("sudo -u " + user + " sed -i 's/# allowPrivateTargets:/allowPrivateTargets:/' " + folder + "/egressfleet.yaml")
}

func createFleet(m *machine) *crawler {
	create, start, _ := strings.Cut(fleettest.ShellBlock(m.t, installPage, "init --provider local"), "\n")
	m.run(create)
	m.allowLoopback("egressfleet", fleetFolder)
	// At the built-in rate, one request a second, the crawler could miss a port that closes for a moment.
	const withoutRate = `'s/{match: "[*]", .*}/` + fleettest.UnpacedRule + `/' `
	m.run("sudo -u egressfleet sed -i " + withoutRate + fleetFolder + "/egressfleet.yaml")
	m.run(start)

	c := newCrawler(m, m.run(cli+"token create crawler --scope gateway 2>/dev/null"))
	awaitFleet(m, c)
	require.Equal(m.t, "egressfleet", m.run("stat --format %U /proc/"+unitProperty(m, "MainPID")))
	return c
}

func upgradeLosesNoRequest(m *machine, f format, c *crawler) {
	up := unitProperty(m, "MainPID")
	require.Equal(m.t, oldRelease, workerVersion(m))
	c.during(func() {
		require.NotContains(m.t, m.run(f.installing(newRelease)), "warning")
		if f.extension == "deb" {
			m.run("needrestart -r a") // as Ubuntu does after each upgrade
		}
	})
	require.Equal(m.t, newRelease, workerVersion(m))
	require.Equal(m.t, up, unitProperty(m, "MainPID"))
	require.Equal(m.t, "enabled", unitProperty(m, "UnitFileState"))
	require.Contains(m.t, m.run("journalctl --unit egressfleet --output cat"), "restarting Temporal")
}

func failedReloadKeepsFleet(m *machine, f format, c *crawler) {
	settings := fleetFolder + "/egressfleet.yaml"
	c.during(func() {
		m.run("echo 'misspelt: 1' >>" + settings)
		require.Contains(m.t, m.run(f.installing(newRelease)+" "+f.reinstall), "warning: the fleet still runs")
		require.Equal(m.t, "active", unitProperty(m, "ActiveState"))
		m.run("sudo -u egressfleet sed -i /^misspelt:/d " + settings)
		m.run("systemctl reload egressfleet")
	})
}

func removalKeepsFolder(m *machine, f format) {
	// The running fleet writes to its state, so only the other files can be compared across the stop.
	const digest = ` -printf '%p %u %g %m\n' -type f -exec sha256sum {} \; | sort | sha256sum`
	const wholeFolder = "find " + fleetFolder + digest
	const withoutState = "find " + fleetFolder + " -name state -prune -o" + digest

	before := m.run(withoutState)
	require.Contains(m.t, m.run(f.remove), "a cloud keeps billing them")
	require.Equal(m.t, before, m.run(withoutState))
	require.Contains(m.t, m.run("journalctl --unit egressfleet --output cat"), "These instances are still running")
	require.Equal(m.t, "inactive", unitProperty(m, "ActiveState"))
	require.Empty(m.t, m.run("find /usr /etc/systemd -name '*egressfleet*'"))
	m.run("test -s " + fleetFolder + "/state/temporal.db")

	if f.purge != "" {
		before = m.run(wholeFolder)
		require.Contains(m.t, m.run(f.purge), "Keeping the fleet folder")
		require.Equal(m.t, before, m.run(wholeFolder))
		require.Empty(m.t, m.run("find /etc -name '*egressfleet*'"))
	}

	before = m.run(wholeFolder)
	require.Contains(m.t, m.run(f.installing(newRelease)), "is not running")
	require.Equal(m.t, before, m.run(wholeFolder))
	require.Equal(m.t, "inactive", unitProperty(m, "ActiveState"))
}

func fleetWorksAfterNewInstall(m *machine, c *crawler) {
	m.run("systemctl enable --now egressfleet")
	awaitFleet(m, c)
}

func downLeavesNothingToWarnAbout(m *machine, f format) {
	m.run("systemctl disable --now egressfleet")
	require.Contains(m.t, m.run(cli+"down --yes"), "no instance is left")
	require.NotContains(m.t, m.run(f.remove), "warning")
}

// awaitFleet waits until the Pool is ready, the gateway serves, and "status" finds no problem.
func awaitFleet(m *machine, c *crawler) {
	m.t.Helper()
	const isReady = cli + `status | grep "default: Ready"`
	fleettest.Eventually(m.t, func() bool { return m.succeeds(isReady) && c.fetch().Err == nil })
	m.run(cli + "status")
}

func unitProperty(m *machine, name string) string {
	m.t.Helper()
	return m.run("systemctl show egressfleet --value --property " + name)
}

var buildInfo = regexp.MustCompile(`(?m)^egressfleet_build_info\{.*\bversion="([^"]+)"`)

// workerVersion returns the release of the worker that is running, which may differ from the one that is installed.
func workerVersion(m *machine) string {
	m.t.Helper()
	transport := &http.Transport{DialContext: m.dial, DisableKeepAlives: true}
	res, err := (&http.Client{Transport: transport, Timeout: fleettest.Timeout}).Get("http://127.0.0.1:9464/metrics")
	require.NoError(m.t, err)
	defer res.Body.Close()
	metrics, err := io.ReadAll(res.Body)
	require.NoError(m.t, err)
	match := buildInfo.FindSubmatch(metrics)
	require.NotNil(m.t, match, "%s", metrics)
	return string(match[1])
}
