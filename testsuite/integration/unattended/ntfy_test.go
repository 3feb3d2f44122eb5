//go:build tools

package unattended

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/ownhttp"
)

// The topics are the secret parts of the URLs.
const (
	problemsTopic = "problems-x7kq"
	silenceTopic  = "silence-p3vd"
)

// ntfy is a real server.
type ntfy struct {
	t       *testing.T
	address string
	cache   string
	process *fleettest.Process
}

func startNtfy(t *testing.T) *ntfy {
	t.Helper()
	n := &ntfy{t: t, address: fmt.Sprint("127.0.0.1:", fleettest.Port(t)), cache: t.TempDir() + "/cache.db"}
	n.start()
	return n
}

func (n *ntfy) start() {
	n.process = fleettest.Start(n.t, exec.CommandContext(n.t.Context(), "ntfy", "serve", "--config", os.DevNull,
		"--listen-http", n.address, "--cache-file", n.cache, "--visitor-request-limit-exempt-hosts", "127.0.0.1"))
	n.process.WaitUntil(func() bool { return fleettest.Listening(n.address) })
}

// messagesURL is written as the guide gives it.
func (n *ntfy) messagesURL() string {
	return "http://" + n.address + "/" + problemsTopic + "?tpl=1&m={{.text}}"
}

// delivered returns what a subscriber of a topic has been shown.
func (n *ntfy) delivered(c require.TestingT, topic string) (text string) {
	request, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet,
		"http://"+n.address+"/"+topic+"/json?poll=1", http.NoBody)
	require.NoError(c, err)
	response, err := ownhttp.Client.Do(request)
	require.NoError(c, err)
	defer response.Body.Close()
	for events := json.NewDecoder(response.Body); events.More(); {
		var event struct{ Message string }
		require.NoError(c, events.Decode(&event))
		text += event.Message + "\n"
	}
	return text
}

func (n *ntfy) await(topic, pattern string) {
	n.t.Helper()
	require.EventuallyWithT(n.t, func(c *assert.CollectT) {
		require.Regexp(c, pattern, n.delivered(c, topic))
	}, fleettest.StatusTimeout, time.Second)
}

func TestUnattended_NtfyTellsOfAnOutageThatItHasMissedAndOfSilence(t *testing.T) {
	t.Parallel()
	n := startNtfy(t)
	f := newSingleCloudFleet(t, 4)
	require.NoError(t, os.WriteFile(f.Path("secrets/notify-url"), []byte(n.messagesURL()+"\n"), 0o600))
	f.Edit("egressfleet.yaml", "\napi:", "\nnotify: {urlFile: secrets/notify-url, after: 10s}\napi:")
	f.Setenv("EGRESSFLEET_NOTIFY_HEARTBEAT", "http://"+n.address+"/"+silenceTopic+"/fleet?in=100s")
	f.Start()
	tested := doctor(f, "--notify")
	require.Regexp(t, `notify.url: a test message was accepted.*notify.heartbeat: a ping was accepted`, tested)
	require.Regexp(t, `^egressfleet \S+\nThis is a test`, n.delivered(t, problemsTopic))

	n.process.Kill()
	revive := f.Primary.Inject(gcefake.Fault{Drop: true})
	_, failing := f.WaitProblem(v1.ProblemNotifyFailing, `^Messages cannot be sent.*connection refused`)
	n.start()
	n.await(problemsTopic, `CRITICAL: Provider primary does not answer\n  Cause: .*\n  Next: `)
	n.await(silenceTopic, `egressfleet \S+ was last known to work at `)
	revive()
	n.await(problemsTopic, `resolved: Provider primary does not answer`)
	f.WaitProblems()

	f.Signal(fleettest.TemporalProgram, syscall.SIGSTOP)
	n.await(problemsTopic, `Temporal`)
	down := f.CLI("down")
	require.Contains(t, down, "pause its check")
	shown := strings.Join([]string{tested, failing.Cause, down, f.Up.Log.String(), f.Read("state/log/worker.log")}, "")
	require.NotContains(t, shown, problemsTopic)
	require.NotContains(t, shown, silenceTopic)
}

func TestUnattended_NtfyTellsOfAFailedRunOnly(t *testing.T) {
	t.Parallel()
	n := startNtfy(t)
	f := fleettest.NewSupervised(t)
	f.Setenv("EGRESSFLEET_NOTIFY_URL", n.messagesURL())
	f.CLI(fleettest.RunOfOnePage(t)...)
	require.Empty(t, n.delivered(t, problemsTopic))

	f.CLIFails("run", "--", "sh", "-c", "exit 3", "a-password")
	f.CLIFails("run", "--", "no-such-crawler")
	delivered := n.delivered(t, problemsTopic)
	require.Regexp(t, `(?s)the run of sh exited with 3\n.*Cost: .*the run of no-such-crawler exited with 127`, delivered)
	require.NotContains(t, delivered, "a-password")

	killRun(t, f)
	n.await(problemsTopic, `"egressfleet run" was killed; its fleet has stopped\n`)
}

func TestUnattended_NtfyTellsOfTheInstancesThatAKilledRunKeeps(t *testing.T) {
	t.Parallel()
	n := startNtfy(t)
	f := fleettest.NewSupervised(t)
	f.Setenv("EGRESSFLEET_NOTIFY_URL", n.messagesURL())
	f.Start()
	f.Stop()
	killRun(t, f)
	n.await(problemsTopic, `was killed; its fleet has stopped, but keeps its instances`)
	require.NotEmpty(t, f.Instances())
}

func killRun(t *testing.T, f *fleettest.Supervised) {
	t.Helper()
	run := fleettest.Start(t, f.Command("egressfleet", "run", "--", "sh", "-c", "echo crawling; exec sleep 30"))
	run.WaitUntil(func() bool { return strings.Contains(run.Log.String(), "crawling") })
	run.Kill()
}
