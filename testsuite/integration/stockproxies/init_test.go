//go:build tools

package stockproxies

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"sigs.k8s.io/yaml"

	"github.com/egressfleet/egressfleet/activities/probe"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/certpin"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// initSquid is the Squid that the cloud-init of a new fleet folder configures.
type initSquid struct {
	dir, listen     string // dir stands for /etc/squid
	certificateFile string
	login, sha256   string
}

// installInitSquid runs init, and writes the files of its cloud-init as a guest would.
func installInitSquid(t *testing.T) initSquid {
	t.Helper()
	env := fleettest.New(t)
	env.Run("egressfleet", "init", "--provider", "hetzner", "--health-target", unusedIP+":443")
	pin, err := certpin.Parse([]byte(env.Read("secrets/proxy/certificate")), time.Now())
	require.NoError(t, err)
	s := initSquid{
		dir: readableDir(t), listen: listenAddress(t), certificateFile: env.Path("secrets/proxy/certificate"),
		login: strings.TrimSpace(env.Read("secrets/proxy/login")), sha256: pin.SHA256,
	}
	var config struct {
		Files []struct{ Path, Content string } `json:"write_files"`
	}
	require.NoError(t, yaml.Unmarshal([]byte(env.Read("secrets/proxy/cloud-init")), &config))
	// The test's targets are on loopback.
	here := strings.NewReplacer("/etc/squid", s.dir, "_port 3128", "_port "+s.listen, " 127.0.0.0/8", "")
	for _, f := range config.Files {
		write(t, filepath.Join(s.dir, filepath.Base(f.Path)), here.Replace(f.Content))
	}
	user, password, _ := strings.Cut(s.login, ":")
	hash, err := exec.Command(binary(t, "openssl"), "passwd", "-6", password).Output()
	require.NoError(t, err)
	write(t, filepath.Join(s.dir, "passwords"), user+":"+string(hash))
	return s
}

// args returns Squid's arguments, after adding what keeps it apart from the machine's own.
func (s initSquid) args(t *testing.T) []string {
	t.Helper()
	return squidArgs(s.listen, write(t, filepath.Join(s.dir, "test.conf"), line("include %s/squid.conf", s.dir)+
		squidBaseConfig+line("cache_log /dev/null")+line("dns_nameservers %s", servfail(t))))
}

func startInitSquid(t *testing.T) initSquid {
	t.Helper()
	s := installInitSquid(t)
	start(t, s.listen, binary(t, "squid"), s.args(t)...)
	return s
}

func TestInitSquid_RequiresTLSAndLogin(t *testing.T) {
	t.Parallel()
	s, dest, p := startInitSquid(t), target(t, address(), 443), proberFrom(client)
	plain := probe.Proxy{Address: s.listen}
	secure := probe.Proxy{Address: s.listen, TLS: true, Certificate: s.sha256}
	requireVerdict(t, v1.ReasonHealthy, p.Probe(t.Context(), dest, withAuth(t, secure, s.login)))
	requireVerdict(t, v1.ReasonAuthRequired, p.Probe(t.Context(), dest, secure))
	requireVerdict(t, v1.ReasonAuthRequired, p.Probe(t.Context(), dest, withAuth(t, secure, s.login+"x")))
	require.Equal(t, v1.ConditionFalse, p.OpenProxies(t.Context(), []probe.Job{{Target: dest, Proxy: secure}})[0].Status)
	require.NotContains(t, []string{v1.ReasonHealthy, v1.ReasonAuthRequired},
		p.Probe(t.Context(), dest, withAuth(t, plain, s.login)).Reason)
}

func TestInitSquid_OpensTunnelsOnlyToWebPorts(t *testing.T) {
	t.Parallel()
	s := startInitSquid(t)
	requireOnlyWebPorts(t, withAuth(t, probe.Proxy{Address: s.listen, TLS: true, Certificate: s.sha256}, s.login))
}

// requireOnlyWebPorts requires tunnels to the ports that a site can have, and none to those of other services.
func requireOnlyWebPorts(t *testing.T, proxy probe.Proxy) {
	t.Helper()
	for port, want := range map[int]string{
		443: v1.ReasonHealthy, 5447: v1.ReasonHealthy, 8443: v1.ReasonHealthy,
		25: v1.ReasonRefused, 587: v1.ReasonRefused, 1024: v1.ReasonRefused,
	} {
		requireVerdict(t, want, proberFrom(client).Probe(t.Context(), target(t, address(), port), proxy))
	}
}

func TestInitSquid_RefusesOldTLSVersions(t *testing.T) {
	t.Parallel()
	s := startInitSquid(t)
	for version, accepted := range map[uint16]bool{
		tls.VersionTLS10: false, tls.VersionTLS11: false, tls.VersionTLS12: true, tls.VersionTLS13: true,
	} {
		config := certpin.Config(s.sha256)
		config.MinVersion, config.MaxVersion = version, version
		c, err := tls.DialWithDialer(&net.Dialer{Timeout: timeout}, "tcp", s.listen, config)
		if err == nil {
			_ = c.Close()
		}
		require.Equal(t, accepted, err == nil, "%s: %v", tls.VersionName(version), err)
	}
}

func TestInitSquid_IsVerifiedByCurl(t *testing.T) {
	t.Parallel()
	s, site := startInitSquid(t), fleettest.Port(t)
	host, port, err := net.SplitHostPort(s.listen)
	require.NoError(t, err)
	curl := func(certificateFile string) string {
		const name = "proxy.egressfleet.internal"
		out, _ := exec.Command(binary(t, "curl"), "-qsS", "--noproxy", "", "--proxy", "https://"+name+":"+port,
			"--resolve", name+":"+port+":"+host, "--proxy-cacert", certificateFile,
			"-o", os.DevNull, "-w", "%{http_code}", fmt.Sprintf("http://%s:%d/", unusedIP, site)).CombinedOutput()
		return string(out)
	}
	require.Equal(t, "407", curl(s.certificateFile))
	require.Contains(t, curl(installInitSquid(t).certificateFile), "curl: (60)", "another fleet's certificate")
}

func TestInitSquid_DoesNotStartWithoutItsKeyPair(t *testing.T) {
	t.Parallel()
	for _, file := range []string{"tls.crt", "tls.key"} {
		s := installInitSquid(t)
		require.NoError(t, os.Remove(filepath.Join(s.dir, file)))
		process := fleettest.Start(t, exec.Command(binary(t, "squid"), s.args(t)...))
		require.Error(t, process.Wait(), file)
		require.Contains(t, process.Log.String(), "FATAL", file)
	}
}
