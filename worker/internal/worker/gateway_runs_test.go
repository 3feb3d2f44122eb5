package worker_test

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
	"github.com/egressfleet/egressfleet/internal/supervision"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/output"
	"github.com/egressfleet/egressfleet/worker/internal/worker"
)

// runsSocket is relative, because the path of a test's directory can be too long for a socket.
const runsSocket = "runs.sock"

// startGatewayForRuns returns the URL of the status on the port of a gateway that listens at runsSocket.
func startGatewayForRuns(t *testing.T) (statusURL string) {
	t.Helper()
	t.Chdir(t.TempDir())
	cfg := gatewayConfig(t)
	cfg.Installation = ""
	cfg.Gateway.UpstreamsFile = upstreamsFile(t)

	ownEnd, workerEnd := net.Pipe()
	supervisor := supervision.NewLink(ownEnd)
	go func() {
		for isOpen := true; isOpen; {
			_, isOpen = supervisor.Receive()
		}
	}()
	out := new(output.Log)
	options := worker.Options{Log: out, Environment: emptyEnv(), Supervisor: &supervision.Supervisor{
		Link: supervision.NewLink(workerEnd), Start: supervision.Start{RunsSocket: runsSocket},
	}}
	done := make(chan error, 1)
	go func() { done <- worker.Run(t.Context(), cfg, options) }()
	t.Cleanup(func() {
		supervisor.Close()
		assert.NoError(t, <-done, out)
	})
	return fmt.Sprintf("http://127.0.0.1:%d/v1/status", cfg.Gateway.Port)
}

func listenAsRun(t *testing.T) *net.TCPListener {
	t.Helper()
	port, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	t.Cleanup(func() { _ = port.Close() })
	return port
}

func linkRun(t *testing.T, port *net.TCPListener) (link *runlink.RunSide) {
	t.Helper()
	fleettest.Eventually(t, func() bool {
		var err error
		link, err = runlink.Dial(t.Context(), runsSocket, runlink.Hello{UID: os.Getuid()}, port)
		return err == nil
	})
	t.Cleanup(link.Close)
	return link
}

func TestStatus_HasTheLatestReportOfEachRunUntilItEnds(t *testing.T) { //nolint:paralleltest // changes the directory
	statusURL := startGatewayForRuns(t)
	waitRuns := func(want ...v1.Run) {
		t.Helper()
		require.EventuallyWithT(t, func(c *assert.CollectT) {
			request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, statusURL, nil)
			require.NoError(c, err)
			resp, err := http.DefaultClient.Do(request)
			require.NoError(c, err)
			defer resp.Body.Close()
			require.Equal(c, http.StatusOK, resp.StatusCode)
			var status v1.FleetStatus
			require.NoError(c, json.NewDecoder(resp.Body).Decode(&status))
			require.Equal(c, want, status.Runs)
			require.Empty(c, status.Problems, "a shortfall sends no alert")
		}, fleettest.Timeout, 10*time.Millisecond)
	}
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	scrapy := v1.Run{Program: "scrapy", StartedAt: began, Shortfall: "no site has served a page"}
	curl := v1.Run{Program: "curl", StartedAt: began.Add(time.Minute), ServedPages: 1}

	scrapyPort := listenAsRun(t)
	scrapyLink := linkRun(t, scrapyPort)
	curlLink := linkRun(t, listenAsRun(t))
	curlLink.Report(curl)
	waitRuns(curl) // the other command has not started
	scrapyLink.Report(scrapy)
	waitRuns(scrapy, curl)
	scrapy.MissingPages = 6
	scrapyLink.Report(scrapy)
	waitRuns(scrapy, curl)

	secondLink := linkRun(t, scrapyPort)
	scrapy.ServedPages = 14
	secondLink.Report(scrapy)
	waitRuns(scrapy, curl)

	curlLink.Close() // as when the run is killed
	waitRuns(scrapy)
	scrapyLink.End()
	secondLink.End()
	waitRuns()
}
