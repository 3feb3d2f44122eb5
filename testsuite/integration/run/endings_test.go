//go:build tools

package run

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/hcloudfake"
)

// neverBoots keeps a run waiting for its first exit.
var neverBoots = hcloudfake.Options{BootTime: time.Hour}

// countsSignals says which signals it gets. It lingers after the first, so that a second would show.
const countsSignals = `
import signal, sys, time
got = []
for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
    signal.signal(number, lambda number, _: got.append(signal.Signals(number).name))
print("listening; terminal:", all(f.isatty() for f in (sys.stdin, sys.stdout, sys.stderr)), flush=True)
while not got:
    time.sleep(0.05)
time.sleep(1)
print("got", got, flush=True)
sys.exit(7)
`

func TestEnding_OfTheCommandLeavesNoVM(t *testing.T) {
	t.Parallel()
	for last, wantCode := range map[string]int{"exit 0": 0, "exit 3": 3, "kill -KILL $$": 137} {
		t.Run(last, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			r := f.startShell()
			f.requireProxied(r)
			require.NotContains(t, r.ask("env"), strings.TrimSpace(f.Read("token")))
			_, _ = fmt.Fprintln(r.stdin, last)
			s := r.awaitExit(wantCode)
			f.requireNothingLeft()
			require.Equal(t, 1, s.Total.Requests)
			require.Empty(t, s.Warnings)
			require.Equal(t, f.serversCreated(), s.Cost.Instances)
			require.Greater(t, s.Cost.Total["EUR"], 0.005*float64(s.Cost.Instances), "each server costs a whole hour")
		})
	}
}

func TestEnding_BySignalReachesTheCommandOnceAndLeavesNoVM(t *testing.T) {
	t.Parallel()
	if signal.Ignored(syscall.SIGHUP) {
		// The suite runs under nohup, and "run" would ignore the signal too. A child does not inherit a handler.
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	}
	for name, row := range map[string]struct {
		signal  syscall.Signal
		toGroup bool
	}{
		"SIGINT": {syscall.SIGINT, true}, "SIGTERM": {syscall.SIGTERM, false}, "SIGHUP": {syscall.SIGHUP, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			r := f.start("--", "python3", "-c", countsSignals)
			r.awaitOutput("listening")
			target := r.pid
			if row.toGroup {
				target = -r.pid
			}
			require.NoError(t, syscall.Kill(target, row.signal))
			r.awaitOutput("got ['" + name + "']")
			r.awaitOutput("deleting the instances")
			_ = syscall.Kill(target, row.signal) // must not interrupt that
			s := r.awaitExit(7)
			f.requireNothingLeft()
			require.Equal(t, "the crawl was cut short by "+name, s.Warnings[0])
			require.Contains(t, s.Warnings[1], "failed before its first request, or connected directly")
		})
	}
}

func TestEnding_ByCtrlCOnATerminalLeavesNoVM(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct{ line, wantOutput, wantExit string }{
		"the command gets it once": {"exec bin/egressfleet run -- python3 crawler.py", "got ['SIGINT']", "exit status 7"},
		"also in a group of its own": {
			"exec bin/egressfleet run -- timeout 1h python3 crawler.py", "got ['SIGINT'", "exit status 7",
		},
		"and it ends the calling script": {
			`exec bash -c 'bin/egressfleet run -- sh -c "echo terminal: True; exec sleep 1h"; exit 9'`,
			"exited with 130", "exit status 130",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			f.Write("crawler.py", countsSignals)
			terminal, keyboard := f.startOnTerminal(row.line)
			_, err := io.WriteString(keyboard, "\x03")
			require.NoError(t, err)
			require.EqualError(t, terminal.Wait(), row.wantExit)
			require.Contains(t, terminal.Log.String(), row.wantOutput)
			f.requireNothingLeft()
		})
	}
}

// finishesItsCrawl is countsSignals, but then requests a page, and exits with 0 as Scrapy does.
var finishesItsCrawl = strings.Replace(countsSignals, "sys.exit(7)",
	`import urllib.request; print("served", urllib.request.urlopen(sys.argv[1]).status, flush=True)`, 1)

func TestEnding_ReachesTheCrawlerInAScriptOnceAndServesIt(t *testing.T) {
	t.Parallel()
	const ctrlC = "\x03"
	for name, row := range map[string]struct{ flags, script, key, wantSignal, wantExit, wantMessage string }{
		"Ctrl-C":  {"", "python3 crawler.py $1; true", ctrlC, "SIGINT']", "exit status 130", "^$"},
		"SIGTERM": {"", "python3 crawler.py $1; true", "", "SIGTERM']", "exit status 143", "cut short by SIGTERM"},
		"a crawler that exits with 0": {
			"", "exec python3 crawler.py $1", "", "SIGTERM']", "exit status 143",
			"(?s)run of sh exited with 143.*cut short by SIGTERM.*command exited with 0",
		},
		"Ctrl-C behind timeout": {"", "timeout 1h python3 crawler.py $1; true", ctrlC, "SIGINT'", "exit status 130", "^$"},
		"a session of its own": {
			"", "setsid python3 crawler.py $1; true", ctrlC, "SIGINT']", "exit status 130", "^$",
		},
		"--timeout": {
			"--timeout 20s", "python3 crawler.py $1; true", "", "SIGTERM']", "exit status 124", "cut short by --timeout",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			inbox := f.newInbox()
			f.Write("crawler.py", finishesItsCrawl)
			f.Write("crawl.sh", row.script)
			line := fmt.Sprintf("echo $$ >pid; exec bin/egressfleet run --no-proxy '' %s -- sh crawl.sh %s/last",
				row.flags, f.site.URL)
			terminal, keyboard := f.startOnTerminal(line)
			if row.flags == "" && row.key == "" {
				f.Shell("kill $(<pid)")
			}
			_, err := io.WriteString(keyboard, row.key)
			require.NoError(t, err)

			require.Equal(t, row.wantExit, fmt.Sprint(terminal.Wait()))
			require.Contains(t, terminal.Log.String(), "got ['"+row.wantSignal)
			require.Contains(t, terminal.Log.String(), "served 200")
			require.True(t, f.wasAskedFor("/last"))
			require.Regexp(t, row.wantMessage, inbox.take())
			f.requireNothingLeft()
		})
	}
}

// descendants returns a process and all below it, with parents first.
func descendants(pid int) []int {
	all := []int{pid}
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	for _, list := range lists {
		text, _ := os.ReadFile(list)
		for field := range strings.FieldsSeq(string(text)) {
			child, _ := strconv.Atoi(field)
			all = append(all, descendants(child)...)
		}
	}
	return all
}

// stopAsUnit sends SIGTERM to a run and all that it has started, as a default systemd unit does, and returns those.
func (r *started) stopAsUnit() []int {
	unit := descendants(r.pid)
	for _, pid := range unit {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have exited
	}
	return unit
}

func TestEnding_OfAUnitReachesTheCommandOnceServesItAndLeavesNoVM(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.start("--no-proxy", "", "--", "python3", "-c", finishesItsCrawl, f.site.URL+"/last")
	r.awaitOutput("listening")
	r.stopAsUnit()
	require.Equal(t, "SIGTERM", r.awaitExit(143).CutShortBy)
	require.Contains(t, r.Log.String(), "got ['SIGTERM']")
	require.Contains(t, r.Log.String(), "served 200")
	require.NotContains(t, r.Log.String(), "exited unexpectedly")
	f.requireNothingLeft()
}

func TestEnding_OfAUnitLeavesLocalProxiesToTheCommand(t *testing.T) {
	t.Parallel()
	f := newFolder(t)
	site := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer site.Close()
	f.Setenv("EGRESSFLEET_GATEWAY_ALLOW_PRIVATE_TARGETS", true)
	f.Run("egressfleet", "init", "--provider", "local", "--agent", "ShopBot")
	r := f.start("--no-proxy", "", "--", "python3", "-c", finishesItsCrawl, site.URL)
	r.awaitOutput("listening")
	unit := r.stopAsUnit()
	r.awaitExit(143)
	require.Contains(t, r.Log.String(), "got ['SIGTERM']")
	require.Contains(t, r.Log.String(), "served 200")

	isRunning := func(pid int) bool {
		command, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid)) // which is empty for a zombie
		return len(command) > 0
	}
	fleettest.Eventually(t, func() bool { return !slices.ContainsFunc(unit, isRunning) })
}

func TestEnding_OfAUnitBeforeAnExitIsReadyLeavesNoVM(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, neverBoots)
	r := f.start("--", "true")
	r.WaitUntil(func() bool { return f.serversCreated() > 0 })
	r.stopAsUnit()
	r.awaitExit(143)
	f.requireNothingLeft()
}

func TestEnding_BySIGTERMForTheGroupReachesTheCommandOnce(t *testing.T) {
	t.Parallel()
	const run = "bin/egressfleet run -- python3 crawler.py"
	for name, row := range map[string]struct{ line, stop string }{
		"kill %1": {"echo $$ >pid; exec " + run, "kill -- -$(<pid)"},
		"timeout": {"echo $$ >pid; exec timeout 1h " + run, "kill -ALRM $(<pid)"}, // as when its time has passed
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			f.Write("crawler.py", countsSignals)
			terminal, _ := f.startOnTerminal(row.line)
			f.Shell(row.stop)
			require.Error(t, terminal.Wait())
			require.Contains(t, terminal.Log.String(), "got ['SIGTERM']")
			f.requireNothingLeft()
		})
	}
}

// startOnTerminal returns once the crawler of a command line has said that it has the terminal.
func (f *folder) startOnTerminal(line string) (terminal *fleettest.Process, keyboard io.Writer) {
	f.T.Helper()
	script := exec.Command("script", "-qec", line, "/dev/null")
	script.Dir = f.Dir
	script.Env = append(os.Environ(), f.Vars...)
	keyboard, err := script.StdinPipe()
	require.NoError(f.T, err)
	terminal = fleettest.Start(f.T, script)
	terminal.WaitUntil(func() bool { return strings.Contains(terminal.Log.String(), "terminal: True") })
	return terminal, keyboard
}

func TestEnding_BeforeAnExitIsReadyLeavesNoVM(t *testing.T) {
	t.Parallel()
	t.Run("SIGTERM", func(t *testing.T) {
		t.Parallel()
		f := newCloudFolder(t, neverBoots)
		r := f.start("--", "touch", "ran")
		r.awaitOutput("0 of 2 exits ready")
		r.WaitUntil(func() bool { return f.serversCreated() > 0 })
		require.NoError(t, syscall.Kill(r.pid, syscall.SIGTERM))
		require.Nil(t, r.awaitExit(143).CommandExitCode)
		f.requireNothingLeft()
		require.False(t, f.Exists("ran"))
	})
	t.Run("timeout", func(t *testing.T) {
		t.Parallel()
		f := newCloudFolder(t, neverBoots)
		s := f.start("--start-timeout", "45s", "--", "touch", "ran").awaitExit(125)
		require.Regexp(t, `within the --start-timeout of 45s\nafter \w+: 0 of 2 exits ready, 2 starting`, s.Error)
		require.Equal(t, f.serversCreated(), s.Cost.Instances)
		f.requireNothingLeft()
		require.False(t, f.Exists("ran"))
	})
	t.Run("a selector that matches nothing", func(t *testing.T) {
		t.Parallel()
		f := newCloudFolder(t, hcloudfake.Options{})
		require.Contains(t, f.start("--user", "pool-typo", "--", "true").awaitExit(125).Error, "--user and --token allow")
		f.requireNothingLeft()
	})
	t.Run("a cloud that refuses every server", func(t *testing.T) {
		t.Parallel()
		f := newCloudFolder(t, hcloudfake.Options{})
		f.cloud.SetReadOnly(true)
		require.Contains(t, f.start("--", "true").awaitExit(125).Error, "no exit is ready or starting: pool default/default")
		require.Empty(t, f.cloud.Resources())
		require.False(t, f.Exists("state/temporal.db"))
	})
	t.Run("Ctrl-C while Temporal starts", func(t *testing.T) {
		t.Parallel()
		f := newCloudFolder(t, neverBoots)
		r := f.start("--", "true")
		r.awaitOutput("starting Temporal")
		require.NoError(t, syscall.Kill(-r.pid, syscall.SIGINT))
		r.awaitExit(130)
		require.Empty(t, f.cloud.Resources())
		require.False(t, f.Exists("state/temporal.db"))
	})
}

func TestEnding_WithVMsLeftIsAFailureThatTheNextRunRepairs(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.startShell()
	restore := f.cloud.Reject(http.StatusUnauthorized, "unauthorized", "unable to authenticate")
	s := r.end(125)
	require.Equal(t, 0, *s.CommandExitCode)
	require.Contains(t, r.Log.String(), "instances may still be running and billed")
	restore()
	require.NotEmpty(t, f.servers())

	f.start("--", "true").endWithoutPages()
	f.requireNothingLeft()
}

func TestEnding_ByTimeoutLeavesNoVMWhileNothingReadsTheOutput(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	run := f.Command("egressfleet", "run", "--timeout", "5s", "--summary", "summary.json", "--", "yes")
	run.Stdout = writer
	run.Stderr = writer
	require.NoError(t, run.Start())
	require.NoError(t, writer.Close())

	fleettest.Eventually(t, func() bool { return f.Exists("summary.json") && f.Read("summary.json") != "" })
	f.requireNothingLeft()
	out, err := io.ReadAll(reader)
	require.NoError(t, err)
	require.EqualError(t, run.Wait(), "exit status 124")
	require.Regexp(t, "(?s)the --timeout has passed.*no instance is left.*Cost: ", string(out))
}

func TestRun_WarnsAsProcessOne(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	const container = "unshare --pid --fork --mount-proc "
	out := f.Shell(container + "egressfleet run -- true || [ $? = 123 ]")
	require.Regexp(t, "(?s)^egressfleet: warning: run is process 1.*"+fleettest.NoPageServed, out)
	require.NotContains(t, f.Shell(container+"sh -c 'egressfleet run -- true; true'"), "process 1")
	f.requireNothingLeft()
}

func TestKill_OfTheRunIsCleanedUpByItsHost(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.startShell()
	proxy := strings.TrimPrefix(r.ask("echo $https_proxy"), "http://")
	r.Kill()
	fleettest.Eventually(t, func() bool { return !fleettest.Listening(proxy) && !f.Exists("state/before-run") })
	f.requireNothingLeft()
}

// killEverything kills a run and its host, as a power cut would.
func (f *cloudFolder) killEverything() {
	f.T.Helper()
	r := f.startShell()
	require.NoError(f.T, syscall.Kill(r.pid, syscall.SIGSTOP))
	require.NoError(f.T, syscall.Kill(f.supervisor(), syscall.SIGKILL))
	r.Kill()
	require.NotEmpty(f.T, f.servers())
}

func TestKill_OfEverythingIsCleanedUpByTheNextCommand(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(*cloudFolder){
		"run":  func(f *cloudFolder) { f.RunWithoutPages("--", "true") },
		"down": func(f *cloudFolder) { f.CLI("down") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newCloudFolder(t, hcloudfake.Options{})
			f.killEverything()
			next(f)
			f.requireNothingLeft()
		})
	}
}

func TestKill_OfEverythingLeavesTheFleetToUp(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	f.killEverything()
	up := f.StartFleet("up")
	require.Contains(t, up.Log.String(), "taking over the fleet")
	up.Interrupt()
	servers := f.servers()
	f.start("--", "true").endWithoutPages()
	require.Equal(t, servers, f.servers())
}

func TestKill_OfTheHostEndsTheCommandAndLeavesNoVM(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.start("--", "python3", "-c", countsSignals)
	r.awaitOutput("listening")
	require.NoError(t, syscall.Kill(f.supervisor(), syscall.SIGKILL))
	require.Contains(t, r.awaitExit(125).Error, "the fleet has been stopped")
	require.Contains(t, r.Log.String(), "got ['SIGTERM']")
	f.requireNothingLeft()
}

func TestDown_DuringARunEndsIt(t *testing.T) {
	t.Parallel()
	f := newCloudFolder(t, hcloudfake.Options{})
	r := f.startShell()
	out, err := f.TryRun("egressfleet", "up")
	require.Error(t, err)
	require.Contains(t, out, `"egressfleet run" has started this folder's fleet`)
	f.Run("egressfleet", "down")
	require.Positive(t, r.awaitExit(125).Cost.Total["EUR"])
	f.requireNothingLeft()
}
