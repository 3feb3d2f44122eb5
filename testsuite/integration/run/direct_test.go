//go:build tools

package run

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

// The addresses that inOwnNetwork provides, which run takes for public ones.
const publicSite, publicStore = "203.0.113.10", "203.0.113.11"

const ownNetworkVariable = "EGRESSFLEET_TEST_OWN_NETWORK"

// inOwnNetwork reports whether the test may go on. If not, it has been run again in a network namespace without a route
// out, and with mounts of its own.
func inOwnNetwork(t *testing.T) bool {
	if os.Getenv(ownNetworkVariable) != "" {
		return true
	}
	const script = `ip link set lo up && ip address add ` + publicSite + `/32 dev lo &&
		ip address add ` + publicStore + `/32 dev lo && exec "$@"`
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "sh", "-c", script, "sh",
		os.Args[0], "-test.v", "-test.run", "^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), ownNetworkVariable+"=1")
	out, err := cmd.CombinedOutput()
	t.Logf("in the namespace:\n%s", out)
	require.NoError(t, err)
	require.Contains(t, string(out), "--- PASS: "+t.Name())
	return false
}

// resolveTo gives hosts an address for all programs, in a test that is inOwnNetwork.
func resolveTo(t *testing.T, address string, hosts ...string) {
	require.NotEmpty(t, os.Getenv(ownNetworkVariable), "this would hide the machine's own file")
	file := filepath.Join(t.TempDir(), "hosts")
	text := "127.0.0.1 localhost\n" + address + " " + strings.Join(hosts, " ") + "\n"
	require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
	out, err := exec.CommandContext(t.Context(), "mount", "--bind", file, "/etc/hosts").CombinedOutput()
	require.NoError(t, err, "%s", out)
}

// inbox receives a folder's messages.
type inbox struct {
	mu       sync.Mutex
	messages []string
}

func (f *folder) newInbox() *inbox {
	in := new(inbox)
	address := serveAt(f.T, "127.0.0.1:0", func(_ http.ResponseWriter, req *http.Request) {
		var message struct{ Text string }
		assert.NoError(f.T, json.NewDecoder(req.Body).Decode(&message))
		in.mu.Lock()
		defer in.mu.Unlock()
		in.messages = append(in.messages, message.Text)
	})
	f.Setenv("EGRESSFLEET_NOTIFY_URL", "http://"+address)
	return in
}

// take returns the messages since the previous call.
func (in *inbox) take() string {
	in.mu.Lock()
	defer in.mu.Unlock()
	text := strings.Join(in.messages, "\n")
	in.messages = nil
	return text
}

func serveAt(t testing.TB, address string, handler http.HandlerFunc) string {
	l, err := net.Listen("tcp", address)
	require.NoError(t, err)
	server := &http.Server{Handler: handler, ReadHeaderTimeout: fleettest.Timeout}
	go func() { _ = server.Serve(l) }()
	t.Cleanup(func() { _ = server.Close() })
	return l.Addr().String()
}

// holdConnections accepts connections to some ports of every address, and leaves them open without an answer. The
// channel gets a value for each.
func holdConnections(t *testing.T, ports ...int) <-chan struct{} {
	arrived := make(chan struct{}, 100)
	for _, port := range ports {
		serveAt(t, fmt.Sprint(":", port), func(_ http.ResponseWriter, req *http.Request) {
			arrived <- struct{}{}
			<-req.Context().Done()
		})
	}
	return arrived
}

// ignoringProxy is a line of a script that fetches a URL with a client that ignores the variables.
func ignoringProxy(url string) string {
	const program = `import sys, urllib3; urllib3.PoolManager().request("GET", sys.argv[1], retries=False)`
	return fmt.Sprintf("%s -c '%s' %s", debianPython, program, url)
}

func (r *started) tell(line string) {
	r.folder.T.Helper()
	_, err := fmt.Fprintln(r.stdin, line)
	require.NoError(r.folder.T, err)
}

// The allowed connections come first and stay open. A run that took one of them for a crawl would name that one.
func TestDirect_StopsACrawlButNoConnectionToAnOwnService(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const host, inheritedStore, privateStore = "mixed.invalid", "203.0.113.12", "10.0.0.5"
	changeNetwork(t, "ip address add "+inheritedStore+"/32 dev lo")
	changeNetwork(t, "ip address add "+privateStore+"/32 dev lo")
	s := startSites(t, host)
	f := s.newFolder()
	f.Setenv("NO_PROXY", inheritedStore)
	inbox := f.newInbox()
	arrived := holdConnections(t, 80, 443, 5432)
	fleettest.Start(t, exec.Command("curl", "--noproxy", "*", "http://"+publicSite)) // no process of the command
	<-arrived

	r := f.start("--no-proxy", publicStore, "--", "sh")
	r.tell("trap 'exit 0' TERM; curl -sS " + s.urls(host, 1)[1])
	for _, allowed := range []string{
		"wget -q --post-data=items http://" + publicStore,
		ignoringProxy("http://" + publicStore + ":443"),
		ignoringProxy("http://" + inheritedStore),
		ignoringProxy("http://" + privateStore),
		ignoringProxy("http://" + publicSite + ":5432"), // as a database's client
	} {
		r.tell(allowed + " &")
		<-arrived
	}
	r.tell(ignoringProxy("http://"+publicSite+":443") + " & wait")

	summary := r.awaitExit(125)
	require.Zero(t, *summary.CommandExitCode)
	require.Equal(t, "a direct connection", summary.CutShortBy)
	require.Len(t, summary.Direct, 1)
	require.Equal(t, publicSite+":443", summary.Direct[0].Address)
	require.Equal(t, 1, summary.Total.Requests)
	require.NotContains(t, r.Log.String(), "cannot tell")
	for _, text := range []string{r.Log.String(), summary.Error, inbox.take()} {
		require.Contains(t, text, "python3 has connected directly to "+publicSite+":443")
		require.Contains(t, text, "urllib3.ProxyManager(os.environ[")
		require.Contains(t, text, "--no-proxy "+publicStore+","+publicSite)
	}
}

func TestDirect_ToADomainOfNoProxyStopsNothing(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const host, store = "shop.invalid", "bucket.corp.invalid"
	resolveTo(t, publicStore, store)
	s := startSites(t, host)
	f := s.newFolder()
	inbox := f.newInbox()
	arrived := holdConnections(t, 80, 443)

	r := f.start("--no-proxy", "corp.invalid", "--", "sh")
	r.tell("curl -sS " + s.urls(host, 1)[1] + "; curl -sS http://" + store + " &")
	<-arrived
	r.tell("kill $!; wait")
	require.Empty(t, r.end(0).Warnings)
	require.Equal(t, 1, strings.Count(r.Log.String(), "cannot tell"))
	require.Regexp(t, `cannot tell .* corp.invalid of --no-proxy.*\n.*starting the command`, r.Log.String())
	require.Empty(t, inbox.take())

	// With a port, the domain leaves the other one watched. That shows that a sample has passed over the upload.
	r = f.start("--no-proxy", "corp.invalid:80", "--", "sh")
	r.tell(ignoringProxy("http://"+store) + " &")
	<-arrived
	r.tell(ignoringProxy("http://" + publicSite + ":443"))
	require.Equal(t, publicSite+":443", r.awaitExit(125).Direct[0].Address)
}

// Chromium looks names up over HTTPS, past its proxy, if it knows the machine's name server.
func TestDirect_StopsChromiumForAPageButNotForALookup(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const wellKnownServer = "8.8.8.8"
	changeNetwork(t, "ip address add "+wellKnownServer+"/32 dev lo")
	f := startSites(t, "shop.invalid").newFolder()
	f.useNameServer(wellKnownServer)
	https, err := net.Listen("tcp", ":443")
	require.NoError(t, err)
	defer https.Close()
	chromium := func() string {
		return "chromium --headless --no-sandbox --disable-background-networking --remote-debugging-port=0 " +
			"--user-data-dir=" + t.TempDir()
	}

	r := f.start("--", "sh")
	r.tell(chromium() + " about:blank &")
	lookup, err := https.Accept()
	require.NoError(t, err)
	defer lookup.Close()

	// The lookup stays open, so a run that took it for a crawl would name its address.
	r.tell(chromium() + " --no-proxy-server --host-resolver-rules='MAP * " + publicStore + "' https://shop.invalid & wait")
	require.Equal(t, publicStore+":443", r.awaitExit(125).Direct[0].Address)
}
