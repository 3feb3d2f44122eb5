//go:build tools

package signing

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/internal/gateway/botauth"
	"github.com/egressfleet/egressfleet/testsuite/harness/crawler"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/testsite"
)

const signingReplicas = 3

// signingFleet is a fleet folder under "up" that has a CA and an identity, and nginx with its key directory.
type signingFleet struct {
	*fleettest.Supervised
	clients   string // their directory, which also has the site
	directory tlsAddress
	nginx     *fleettest.Process
	tokens    map[string]string // by scope
	keyFiles  []string
}

// tlsAddress is a free port on an address of its own.
type tlsAddress struct {
	ip, port string
	pemFile  string // a certificate by testsite.CA, and its key
}

func (a tlsAddress) hostPort() string { return net.JoinHostPort(a.ip, a.port) }

func (a tlsAddress) url() string { return "https://" + a.hostPort() }

func (f *signingFleet) newAddress() tlsAddress {
	ip := testsite.OwnAddress()
	pemFile := f.Write(ip+".pem", testsite.IssuePEM(f.T, ip))
	return tlsAddress{ip: ip, port: strconv.Itoa(fleettest.Port(f.T)), pemFile: pemFile}
}

// startSigningFleet also requires, when the test ends, that no private key has leaked.
func startSigningFleet(t *testing.T) *signingFleet {
	t.Helper()
	// The provider "local" probes the worker's own echo server, not a public target.
	f := &signingFleet{Supervised: fleettest.NewSupervised(t), tokens: map[string]string{}}
	f.clients = crawler.Install(f.Env)
	f.directory = f.newAddress()
	f.Write("sites.pem", string(testsite.CA(t).PEM))
	f.CLI("ca", "create")
	f.createKey("identity.key")
	for _, scope := range []string{"sign", "gateway"} {
		secret, err := f.Command("egressfleet", "token", "create", scope, "--scope", scope).Output()
		require.NoError(t, err)
		f.tokens[scope] = strings.TrimSpace(string(secret))
	}
	f.Edit("pool.yaml", "replicas: 2", fmt.Sprint("replicas: ", signingReplicas))
	f.Edit("pool.yaml", "maxBans: 1", "maxBans: 0") // a replacement could take a ban away before a test sees it
	f.Edit("egressfleet.yaml", "banStatus: [403]", "banStatus: [403], retryBanned: true")
	f.Edit("egressfleet.yaml", "  port: 8888", `  port: 8888
  accessLog: true
  intercept: {certificate: ca.crt, key: ca.key, siteCA: sites.pem}
  identity: {directory: "`+f.directory.url()+`", keys: [identity.key]}`)
	f.Setenv("EGRESSFLEET_LOG_LEVEL", "debug")
	f.publishKeys()
	t.Cleanup(f.requireKeysSecret) // after "up" has stopped
	f.Start()
	return f
}

// createKey returns the new key.
func (f *signingFleet) createKey(file string) botauth.Key {
	f.T.Helper()
	out := f.CLI("identity", "create", file)
	f.keyFiles = append(f.keyFiles, file)
	require.NotRegexp(f.T, f.keyPattern(), out)
	return f.readKey(file)
}

func (f *signingFleet) readKey(file string) botauth.Key {
	f.T.Helper()
	key, err := botauth.ParseKey([]byte(f.Read(file)))
	require.NoError(f.T, err)
	return key
}

// keyPattern matches each private key as PEM has it, and its seed in the usual encodings.
func (f *signingFleet) keyPattern() *regexp.Regexp {
	var spellings []string
	for _, file := range f.keyFiles {
		block, _ := pem.Decode([]byte(f.Read(file)))
		seed := block.Bytes[len(block.Bytes)-32:]
		for _, text := range []string{
			base64.RawStdEncoding.EncodeToString(block.Bytes), base64.RawStdEncoding.EncodeToString(seed),
			base64.RawURLEncoding.EncodeToString(seed), fmt.Sprintf("%x", seed),
			strings.Trim(fmt.Sprintf("%d", seed), "[]"),
		} {
			spellings = append(spellings, regexp.QuoteMeta(text))
		}
	}
	return regexp.MustCompile(strings.Join(spellings, "|"))
}

// requireKeysSecret searches the output of "up" and the folder's state, which has the logs and Temporal's database.
func (f *signingFleet) requireKeysSecret() {
	if f.Up == nil {
		return
	}
	keys := f.keyPattern()
	assert.False(f.T, keys.MatchString(f.Up.Log.String()), `"up" has printed a key`)
	require.NotEmpty(f.T, f.Read("state/log/worker.log"))
	require.NoError(f.T, filepath.WalkDir(f.Path("state"), func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		assert.False(f.T, keys.Match(text), "%s has a key", path)
		return err
	}))
}

const directoryNginxConfig = `
daemon off;
master_process off;
pid %[1]s/nginx.pid;
events {}
http {
	access_log off;
	server {
		listen %[2]s ssl;
		ssl_certificate %[3]s;
		ssl_certificate_key %[3]s;
		include %[1]s/directory.conf;
	}
}
`

// publishKeys serves what "identity directory" prints for the current settings.
func (f *signingFleet) publishKeys() {
	f.T.Helper()
	f.serveDirectory(f.CLI("identity", "directory", "--format", "nginx"))
}

// serveDirectory restarts nginx, because nothing would tell when a reload is complete.
func (f *signingFleet) serveDirectory(location string) {
	f.T.Helper()
	if f.nginx != nil {
		require.NoError(f.T, f.nginx.Stop(syscall.SIGTERM))
	}
	f.Write("directory.conf", location)
	config := f.Write("nginx.conf", fmt.Sprintf(directoryNginxConfig, f.Dir, f.directory.hostPort(), f.directory.pemFile))
	f.nginx = fleettest.Start(f.T, exec.Command("nginx", "-e", "stderr", "-c", config))
	f.nginx.WaitUntil(func() bool { return fleettest.Listening(f.directory.hostPort()) })
}

// proxy returns the URL of the gateway for a user name, with the token of a scope.
func (f *signingFleet) proxy(user, scope string) string {
	return fleettest.WithLogin("http://"+f.GatewayAddress, user+":"+f.tokens[scope])
}

func (f *signingFleet) signingProxy() string { return f.proxy("pool-default,tls-intercept", "sign") }

// verifyingSite is a running signing-site.mjs, which crawler.Install provides.
type verifyingSite struct {
	*fleettest.Process
	tlsAddress
	t *testing.T
}

// signedVisit is the site's record of a request.
type signedVisit struct {
	Path, Exit              string
	Agent, Input, Signature string // the headers
	KeyID, Nonce            string
	VerifiedBy, Errors      []string
	Status                  int
}

// startVerifyingSite starts a site, and gives it a rule with these settings in the running gateway.
func (f *signingFleet) startVerifyingSite(settings string) verifyingSite {
	f.T.Helper()
	s := verifyingSite{tlsAddress: f.newAddress(), t: f.T}
	cmd := exec.Command("node", "signing-site.mjs", s.ip, s.port, s.pemFile)
	cmd.Dir = f.clients
	cmd.Env = []string{"NODE_EXTRA_CA_CERTS=" + f.Path("sites.pem")}
	s.Process = fleettest.Start(f.T, cmd)
	rule := fmt.Sprintf("    - {match: %s, %s}\n", s.ip, settings)
	f.EditSettings("  sites:\n", "  sites:\n"+rule, "applied the edited settings: gateway.sites")
	s.WaitUntil(func() bool { return fleettest.Listening(s.hostPort()) })
	return s
}

var visitLine = regexp.MustCompile(`(?m)^visit (.*)\n`)

// visits returns the requests whose path has a prefix, oldest first.
func (s verifyingSite) visits(prefix string) (visits []signedVisit) {
	for _, line := range visitLine.FindAllStringSubmatch(s.Log.String(), -1) {
		var v signedVisit
		require.NoError(s.t, json.Unmarshal([]byte(line[1]), &v))
		if strings.HasPrefix(v.Path, prefix) {
			visits = append(visits, v)
		}
	}
	return visits
}

// lastVisit waits for a path's record, which can arrive after its response.
func (s verifyingSite) lastVisit(path string) signedVisit {
	s.WaitUntil(func() bool { return len(s.visits(path)) > 0 })
	visits := s.visits(path)
	return visits[len(visits)-1]
}

// finalVisits stops the site, so that its record is complete.
func (s verifyingSite) finalVisits() []signedVisit {
	_ = s.Stop(syscall.SIGTERM)
	return s.visits("")
}

// endChains lets the crawls end.
func (s verifyingSite) endChains() {
	_, err := crawler.Curl(s.t, "", s.url()+"/end")
	require.NoError(s.t, err)
}
