//go:build tools

package run

import (
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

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
		body, _ := io.ReadAll(req.Body)
		in.mu.Lock()
		defer in.mu.Unlock()
		in.messages = append(in.messages, string(body))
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

func TestDirect_PartOfACrawlIsNamedWhileItHappens(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const host = "mixed.invalid"
	s := startSites(t, host)
	f := s.newFolder()
	inbox := f.newInbox()
	arrived := make(chan struct{})
	respond := make(chan struct{})
	serveAt(t, ":80", func(http.ResponseWriter, *http.Request) {
		arrived <- struct{}{}
		<-respond
	})
	defer close(respond)
	fleettest.Start(t, exec.Command("curl", "--noproxy", "*", "http://"+publicSite)) // no process of the command
	<-arrived

	// The crawl has a proxied client, an upload to a host of --no-proxy, and then a client that ignores the variables.
	const script = `curl -sS "$1"; wget -q "http://$2" & read next
		` + debianPython + ` -c 'import sys, urllib3; urllib3.PoolManager().request("GET", sys.argv[1])' "http://$3"; wait`
	r := f.start("--no-proxy", publicStore, "--", "sh", "-c", script, "sh", s.urls(host, 1)[1], publicStore, publicSite)
	<-arrived
	_, err := io.WriteString(r.stdin, "\n")
	require.NoError(t, err)
	<-arrived
	const warning = "python3 has connected directly to " + publicSite + ":80"
	r.awaitOutput(warning)
	for range 3 {
		respond <- struct{}{}
	}

	summary := r.awaitExit(0)
	require.Equal(t, 1, summary.Total.Requests)
	require.Len(t, summary.Warnings, 1)
	require.Contains(t, summary.Warnings[0], warning)
	require.Contains(t, inbox.take(), warning)
	require.False(t, slices.ContainsFunc(s.visits(host), func(v visit) bool { return v.exit == "127.0.0.1" }))
}

func TestDirect_ToASubdomainOfNoProxySendsNoMessage(t *testing.T) {
	t.Parallel()
	if !inOwnNetwork(t) {
		return
	}
	const host, store = "shop.invalid", "store.corp.invalid"
	resolveTo(t, publicStore, store)
	s := startSites(t, host)
	f := s.newFolder()
	inbox := f.newInbox()
	respond := make(chan struct{})
	serveAt(t, ":80", func(http.ResponseWriter, *http.Request) { <-respond })
	defer close(respond)

	r := f.start("--no-proxy", ".corp.invalid", "--", "curl", "-sS", s.urls(host, 1)[1], "http://"+store)
	r.awaitOutput(publicStore + ":80")
	respond <- struct{}{}
	require.Empty(t, r.awaitExit(0).Warnings)
	require.NotContains(t, r.Log.String(), "warning")
	require.Empty(t, inbox.take())
}
