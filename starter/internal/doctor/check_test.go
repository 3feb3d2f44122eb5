package doctor_test

import (
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/fleetdir"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/starter/internal/folder"
	"github.com/egressfleet/egressfleet/starter/internal/standalone/settings"
	"github.com/egressfleet/egressfleet/testsuite/harness/certificates"
	"github.com/egressfleet/egressfleet/testsuite/harness/guest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

func TestCheck_PassesANewFolderAndCreatesNothing(t *testing.T) {
	onEachBackend(t, func(t *testing.T, providerType string) {
		f := newFixture(t, providerType)
		before := f.files()
		d := f.check()
		require.Empty(t, f.findings(d, providers.FindingFailed))
		require.Empty(t, f.findings(d, providers.FindingWarning))
		if providerType != "local" {
			require.Regexp(t, "cloud-init of pool default/default: it matches", f.findings(d, providers.FindingOK))
		}
		require.Equal(t, before, f.files())
		f.requireNothingLeft()
	})
}

func (f *fixture) occupyAPIPort() {
	cfg, err := settings.LoadFolder(os.Environ())
	require.NoError(f, err)
	l, err := new(net.ListenConfig).Listen(f.Context(), "tcp", cfg.API.Address())
	require.NoError(f, err)
	f.Cleanup(func() { _ = l.Close() })
}

func TestCheck_ReportsEveryProblemOnce(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.write("tokens.yaml", "tokens: 5")
	f.write("providers.yaml", f.read("providers.yaml")+
		"  - {name: unedited, type: gcp, gcp: {project: CHANGE-ME}}\n  - {name: wrong, type: local, local: {dri: x}}\n")
	f.write("secrets/proxy/login", "no colon")
	require.NoError(t, os.Remove("secrets/proxy/cloud-init"))
	require.NoError(t, os.Remove(filepath.Join(f.bin, "temporal")))
	f.occupyAPIPort()
	f.hetzner.RotateToken()
	f.requireFindings(providers.FindingFailed,
		"tokens: ", "providers: replace CHANGE-ME", `wrong: settings: .*"dri"`,
		"spec.authRef: .*fix: write user:password to secrets/proxy/login", "spec.cloudInit.secretRef: ",
		"programs: .*Temporal that comes with it.*make install",
		"ports: .* for the API is in use", "hetzner: .*(?i:unauthorized|token)")
}

func TestCheck_GoesOnAfterInvalidSettings(t *testing.T) {
	f := newFixture(t, "local")
	f.edit(folder.SettingsFile, "secretsDir", "secretDir")
	f.edit(folder.PoolFile, "replicas", "replica")
	f.requireFindings(providers.FindingFailed, "settings: .*secretDir", "pool: .*replica")
}

func TestCheck_RefusesABudgetWhoseNameMatchesNothing(t *testing.T) {
	f := newFixture(t, "local")
	budgets := "gateway:\n  budgets:\n"
	for _, subject := range []string{"token: admin", "token: shpo", "provider: local", "provider: locl"} {
		budgets += "    - {" + subject + ", bytes: 1GB, per: day}\n"
	}
	f.edit(folder.SettingsFile, "gateway:\n", budgets)
	f.requireFindings(providers.FindingFailed, "budget 2: its token is not in", `budget 4: .*"locl".*use one of local`)
}

func TestCheck_RefusesAnInvalidFallbackTarget(t *testing.T) {
	f := newFixture(t, "gcp")
	f.edit("egressfleet.yaml", "# fallbackTarget: other.example:443", "fallbackTarget: 127.0.0.1:99999")
	f.requireFindings(providers.FindingFailed, "health.fallbackTarget: ")
}

func TestCheck_AcceptsThePortsOfItsRunningFleet(t *testing.T) {
	f := newFixture(t, "local")
	f.occupyAPIPort()
	withdraw, err := fleetdir.Running{PID: os.Getpid()}.Publish()
	require.NoError(t, err)
	defer withdraw()
	f.requireFindings(providers.FindingFailed)
}

func TestCheck_WarnsOfExposedAndUnlistedSecrets(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.write("token", "another")
	for _, path := range []string{"secrets/proxy/login", f.hetzner.TokenFile} {
		require.NoError(t, os.Chmod(path, 0o640))
	}
	f.requireFindings(providers.FindingWarning, "holds a token that tokens.yaml does not list",
		"no other user needs it: chmod 600 .*"+regexp.QuoteMeta(filepath.Base(f.hetzner.TokenFile)),
		`chmod 600 /\S+/secrets/proxy/login`)
}

func TestCheck_PrintsAChmodThatWorksFromAnyDirectory(t *testing.T) {
	const key = "-ann's $key"
	f := newFixture(t, "local")
	f.edit(folder.SettingsFile, "gateway:\n", "gateway:\n  tls: {certificate: tls.crt, key: \""+key+"\"}\n")
	certificates.Write(t, "tls.crt", key)
	require.NoError(t, os.Chmod(key, 0o644))
	warnings := f.findings(f.check(), providers.FindingWarning)
	require.Len(t, warnings, 1)
	require.NotContains(t, warnings[0], "no other user needs it")

	runElsewhere(t, regexp.MustCompile(`chmod 600 .*`).FindString(warnings[0]))
	f.requireFindings(providers.FindingWarning)
}

// runElsewhere runs a printed command in a shell outside the folder.
func runElsewhere(t *testing.T, command string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "PATH=$PATH:/bin:/usr/bin; "+command)
	cmd.Dir = t.TempDir()
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s: %s", command, out)
}

func TestCheck_ReportsUnusableOrExposedCA(t *testing.T) {
	f := newFixture(t, "local")
	f.edit(folder.SettingsFile, "gateway:\n", "gateway:\n  intercept: {certificate: ca.crt, key: ca.key}\n")
	certificates.Write(t, "ca.crt", "ca.key")
	f.requireFindings(providers.FindingFailed, "gateway.intercept.certificate ca.crt: .*keyCertSign")
	require.NoError(t, os.Chmod("ca.key", 0o644))
	f.requireFindings(providers.FindingWarning, `chmod 600 /\S+/ca.key`)
}

func TestCheck_ComparesCloudInitWithTheSpec(t *testing.T) {
	const cloudInit = "secrets/proxy/cloud-init"
	withoutTLS := func(f *fixture) { f.edit(folder.PoolFile, " tls:", " # tls:") }
	plainSquid := func(f *fixture) { f.edit(cloudInit, "https_port 3128", "http_port 3128") }
	for name, c := range map[string]struct {
		change func(*fixture)
		result providers.FindingResult
		want   string
	}{
		"login": {
			func(f *fixture) { f.edit(cloudInit, f.login(), f.login()+"x") }, providers.FindingFailed, "another login",
		},
		"no login": {
			func(f *fixture) { f.edit(folder.PoolFile, "authRef:", "# authRef:") }, providers.FindingFailed, "has none",
		},
		"port": {
			func(f *fixture) { f.edit(folder.PoolFile, "3128", "3129") }, providers.FindingFailed, "spec.port is 3129",
		},
		"no tls":     {withoutTLS, providers.FindingFailed, "spec.tls is not set"},
		"plain":      {plainSquid, providers.FindingFailed, "does not serve TLS"},
		"clear text": {func(f *fixture) { withoutTLS(f); plainSquid(f) }, providers.FindingWarning, "in clear text"},
		"certificate": {func(f *fixture) {
			certificates.Write(f, "secrets/proxy/certificate", "key")
		}, providers.FindingFailed, "another certificate"},
		"damaged": {
			func(f *fixture) { f.write("secrets/proxy/certificate", "x") }, providers.FindingFailed, "no certificate",
		},
		"expiring": {func(f *fixture) {
			certificates.Write(f, "secrets/proxy/certificate", "key")
		}, providers.FindingWarning, "certificate of pool default/default: it expires on"},
		"own script": {func(f *fixture) { f.write(cloudInit, "#!/bin/sh\n/opt/proxy") }, providers.FindingFailed, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "hetzner")
			c.change(f)
			f.requireFindings(c.result, strings.FieldsFunc(c.want, func(r rune) bool { return r == '\n' })...)
		})
	}
}

func TestCheck_RefusesCloudInitThatTheBackendWouldCorrupt(t *testing.T) {
	for providerType, want := range map[string][]string{
		"digitalocean": {"cloud-init of pool default/default: line 2 .*not ASCII.*secrets/proxy/cloud-init"},
		"hetzner":      nil,
	} {
		t.Run(providerType, func(t *testing.T) {
			f := newFixture(t, providerType)
			f.edit("secrets/proxy/cloud-init", "#cloud-config\n", "#cloud-config\n# a \u2014 b\n")
			f.requireFindings(providers.FindingFailed, want...)
		})
	}
}

func TestCheck_RefusesCloudInitThatIsTooLargeForTheCloud(t *testing.T) {
	const file = "secrets/proxy/cloud-init"
	limits := map[string]int{"aws": 16 << 10, "digitalocean": 64 << 10, "gcp": 256 << 10, "hetzner": 32 << 10}
	for providerType, limit := range limits {
		t.Run(providerType, func(t *testing.T) {
			f := newFixture(t, providerType)
			usual := f.read(file)
			largest := usual + strings.Repeat("#", limit-len(usual))
			f.write(file, largest)
			f.requireFindings(providers.FindingFailed)
			f.write(file, largest+"#")
			f.requireFindings(providers.FindingFailed, fmt.Sprintf("cloud-init.* %d bytes .* %d.*edit %s", limit+1, limit, file))
		})
	}
}

func TestCheck_TellsWhetherSourceRangesAdmitThisMachine(t *testing.T) {
	for _, c := range []struct {
		ranges      string
		lookupFails bool
		want        string
	}{
		{"203.0.113.0/24", false, "^ok .*admits this machine, 203.0.113.7"},
		{"auto", false, "^ok .*admits this machine, 203.0.113.7"},
		{"198.51.100.1/32", false, "^failed .*fix: add 203.0.113.7/32 or auto"},
		{"10.0.0.0/8", false, "^warning .*private network"},
		{"0.0.0.0/0", false, "^warning .*whole internet"},
		{"203.0.113.0/24", true, "^unknown "},
		{"auto", true, "^failed .*cannot learn"},
	} {
		t.Run(c.ranges, func(t *testing.T) {
			f := newFixture(t, "hetzner")
			f.edit("providers.yaml", publicAddress+"/32", c.ranges)
			if c.lookupFails {
				f.roots = certificates.Write(t, "other.pem", "other.key")
			}
			d := f.check()
			text := ""
			for _, finding := range d.Report().Findings {
				if finding.Subject == "sourceRanges" {
					text += finding.String()
				}
			}
			require.Regexp(t, "(?s)"+c.want, text)
			_, err := d.Offer()
			require.Equal(t, strings.HasPrefix(text, "failed"), err != nil, "%v", err)
		})
	}
}

func TestCreate_AdmitsOnlyThisMachineWithAuto(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.edit("providers.yaml", publicAddress+"/32", "auto")
	var name string
	f.change(changed{
		request: func(r *providers.CreateRequest) { name = r.Name },
		instance: func(*providers.Instance) {
			require.True(t, f.hetzner.Admits(name, publicAddress, 3128))
			require.False(t, f.hetzner.Admits(name, "203.0.113.8", 3128))
		},
	})
	f.requireSteps(f.create(t.Context()))
	f.requireNothingLeft()
}

func TestCreate_TestsEachProviderOfTheSpreadOrTheChosenOne(t *testing.T) {
	f := newFixture(t, "hetzner")
	other := guest.Hetzner(t, hcloudfake.Options{})
	f.write("providers.yaml", f.read("providers.yaml")+strings.Replace(other.Provider("other"), "127.0.0.0/8", "auto", 1))
	f.edit(folder.PoolFile, "  template:", "  spread: [{provider: other}, {provider: hetzner}]\n  template:")
	other.SetReadOnly(true)
	d := f.check()
	require.NoError(t, d.Create(t.Context(), t.Context()))
	f.requireSteps(d.Report().Tests[0], "create: failed")
	f.requireSteps(d.Report().Tests[1])

	defer other.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")()
	f.options.Providers = []string{"hetzner"}
	f.requireFindings(providers.FindingFailed)
	require.Equal(t, "hetzner", f.create(t.Context()).Provider)
	f.requireNothingLeft()
}

func TestCheck_BlamesAnEmptyCAStoreOnThisMachine(t *testing.T) {
	f := newFixture(t, "hetzner")
	f.roots = x509.NewCertPool()
	f.edit(folder.ProvidersFile, publicAddress+"/32", "auto")
	f.requireFindings(providers.FindingWarning, "CA certificates: .*fix: install the package ca-certificates")
	f.requireFindings(providers.FindingFailed, "sourceRanges: .*fix: install the package ca-certificates")
}

func TestCheck_SaysThatHTTPSProxyIsNotEnough(t *testing.T) {
	f := newFixture(t, "hetzner")
	t.Setenv("HTTPS_PROXY", "http://ann:plum@127.0.0.1:1")
	t.Setenv("NO_PROXY", "none.invalid")
	// 0.0.0.0 is this machine, but unlike 127.0.0.1 it is not exempt from a proxy.
	closed := regexp.MustCompile(`(?m)^( *target:) .*$`).ReplaceAllString(f.read(folder.SettingsFile), "$1 0.0.0.0:1")
	f.write(folder.SettingsFile, closed)
	f.edit(folder.ProvidersFile, publicAddress+"/32", "auto")
	const advice = "need direct connections.*fix: if only that proxy leads out"
	f.requireFindings(providers.FindingFailed, "sourceRanges: .*"+advice)
	require.NotContains(t, fmt.Sprint(f.check().Report()), "plum")

	f.edit(folder.ProvidersFile, "sourceRanges: [auto]", "firewall: manual\n      firewalls: [own]")
	require.Regexp(t, "direct connections: (?s).*"+advice, f.findings(f.check(), providers.FindingWarning))
}
