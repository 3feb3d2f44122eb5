//go:build tools && linux

package snippets

import (
	"bufio"
	"encoding/csv"
	"encoding/json"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/stretchr/testify/require"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
)

func checkFilter(f *fixture, text string) {
	f.T.Helper()
	cmd, out := f.start(text, shell)
	require.NoError(f.T, cmd.Wait())
	rows, err := csv.NewReader(out).ReadAll()
	require.NoError(f.T, err)
	require.Len(f.T, rows, 1+sampleCount, "a header and the samples")
	for _, row := range rows[1:] {
		require.Contains(f.T, strings.Join(row, " "), "default sample-")
	}
}

// checkLongPoll checks that proxies.txt tracks holds and resumes, and is not left empty.
func checkLongPoll(f *fixture, text string) {
	f.T.Helper()
	cmd, _ := f.start(text, shell)
	fileLists := func(n int) func() bool {
		return func() bool {
			list, _ := os.ReadFile(filepath.Join(cmd.Dir, "proxies.txt"))
			return len(strings.Fields(string(list))) == n
		}
	}
	fleettest.Eventually(f.T, fileLists(2))
	f.hold("sample-a")
	fleettest.Eventually(f.T, fileLists(1))
	f.hold("sample-b")
	fleettest.Eventually(f.T, func() bool {
		list, _ := os.ReadFile(filepath.Join(cmd.Dir, "proxies.txt"))
		return string(list) == "http://127.0.0.1:9\n"
	})
	f.resume("sample-b")
	f.resume("sample-a")
	fleettest.Eventually(f.T, fileLists(2))
}

// checkEvents expects the initial list and an event for each change.
func checkEvents(f *fixture, text string) {
	f.T.Helper()
	cmd := f.prepare(text, shell)
	out, err := cmd.StdoutPipe()
	require.NoError(f.T, err)
	require.NoError(f.T, cmd.Start())
	lines := bufio.NewScanner(out)
	next := func() int {
		f.T.Helper()
		for lines.Scan() {
			if data, ok := strings.CutPrefix(lines.Text(), "data: "); ok {
				var list v1.Discovery
				require.NoError(f.T, json.Unmarshal([]byte(data), &list))
				return len(list.Proxies)
			}
		}
		require.Fail(f.T, "the event stream closed")
		return 0
	}
	require.Equal(f.T, 2, next())
	f.hold("sample-a")
	require.Equal(f.T, 1, next())
	f.resume("sample-a")
	require.Equal(f.T, 2, next())
}

// target is a Prometheus scrape target.
type target struct {
	Labels map[string]string
	Health string
}

// checkPrometheus starts Prometheus with the snippet and checks its targets.
func checkPrometheus(f *fixture, text string) {
	f.T.Helper()
	startFakeBlackbox(f)
	f.start(text, program{file: "prometheus.yml", command: []string{
		"prometheus", "--config.file=prometheus.yml", "--storage.tsdb.path=data",
		"--web.listen-address=127.0.0.1:9090", "--log.level=warn",
	}})
	want := []target{{map[string]string{"job": "egressfleet", "instance": "127.0.0.1:9464"}, "up"}}
	for _, p := range f.discovery().Proxies {
		want = append(want, target{map[string]string{
			"job": "proxies", "instance": strings.TrimPrefix(p.URL, "http://"),
			"proxy": p.Namespace + "/" + p.Name, "provider": p.Provider,
		}, "up"})
	}
	require.Len(f.T, want, 3)
	fleettest.Eventually(f.T, func() bool {
		found := targets(f)
		return len(found) == len(want) && allUp(found)
	})
	require.ElementsMatch(f.T, want, targets(f))
}

func allUp(all []target) bool {
	for _, t := range all {
		if t.Health != "up" {
			return false
		}
	}
	return true
}

// targets returns the active targets, or nil while Prometheus is starting.
func targets(f *fixture) []target {
	f.T.Helper()
	var response struct {
		Data struct{ ActiveTargets []target }
	}
	fleettest.NewAPI(f.T, "http://127.0.0.1:9090").GetJSON("/api/v1/targets?state=active", &response)
	return response.Data.ActiveTargets
}

// startFakeBlackbox stands in for the blackbox exporter's tcp_connect module.
func startFakeBlackbox(f *fixture) {
	f.T.Helper()
	f.serve("127.0.0.1:9115", func(out http.ResponseWriter, r *http.Request) {
		address := r.URL.Query().Get("target")
		conn, err := new(net.Dialer).DialContext(r.Context(), "tcp", address)
		if err != nil || r.URL.Path != "/probe" || r.URL.Query().Get("module") != "tcp_connect" {
			http.Error(out, address, http.StatusBadRequest)
			return
		}
		_ = conn.Close()
		_, _ = out.Write([]byte("probe_success 1\n"))
	})
}
