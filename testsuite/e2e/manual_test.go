//go:build tools

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/fleettest"
	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

// reader follows a page of the manual from top to bottom, as its reader would.
type reader struct {
	*fixture
	unread []manual.Block // without the blocks that show output
	ports  *strings.Replacer
}

// newReader gives the page a home directory of its own, and free ports in place of those that it names.
func newReader(t *testing.T, page string) *reader {
	t.Helper()
	r := &reader{fixture: newDevFixture(t)}
	gatewayPort := strconv.Itoa(fleettest.Port(t))
	r.Setenv("EGRESSFLEET_GATEWAY_PORT", gatewayPort)
	r.Setenv("HOME", r.Dir)
	r.ports = strings.NewReplacer(
		"8888", gatewayPort,
		"8080", strconv.Itoa(r.APIPort),
		"8000", strconv.Itoa(fleettest.Port(t)),
		"3128", strconv.Itoa(fleettest.Port(t)),
		"3130", strconv.Itoa(fleettest.Port(t)),
	)
	r.unread = slices.DeleteFunc(manual.Blocks(fleettest.ReadRepoFile(t, page)), func(block manual.Block) bool {
		return block.Language == "text"
	})
	r.Write("terminal", "")
	return r
}

// next returns the page's next block, which must contain substr.
func (r *reader) next(substr string) manual.Block {
	r.T.Helper()
	require.NotEmpty(r.T, r.unread, "the page ends before a block with %q", substr)
	block := r.unread[0]
	r.unread = r.unread[1:]
	require.Contains(r.T, block.Code, substr, "the page's next block")
	block.Code = r.ports.Replace(block.Code)
	return block
}

// run runs the next block and returns its output. As in a terminal, the working directory and the
// exported variables carry over to later blocks.
func (r *reader) run(substr string) string {
	r.T.Helper()
	const remember = `{ export -p; printf 'cd %q\n' "$PWD"; } >~/terminal`
	return r.Shell("source ~/terminal\n" + r.next(substr).Code + remember)
}

// leaveRunning starts the next block, which is one command, and waits until it prints ready.
func (r *reader) leaveRunning(substr, dir, ready string) *fleettest.Process {
	r.T.Helper()
	cmd := exec.Command("bash", "-c", "source ~/terminal; cd \"$0\"; exec "+r.next(substr).Code, dir)
	cmd.Env = append(os.Environ(), r.Vars...)
	process := fleettest.Start(r.T, cmd)
	r.T.Cleanup(func() { _ = process.Stop(os.Interrupt) }) // lets it stop its children
	process.WaitUntil(func() bool { return strings.Contains(process.Log.String(), ready) })
	return process
}

var exitAddress = regexp.MustCompile(`exit-ip="([\d.]+)"`)

// countExits returns the number of different exits that Proxy-Status headers name.
func countExits(text string) int {
	exits := map[string]bool{}
	for _, match := range exitAddress.FindAllStringSubmatch(text, -1) {
		exits[match[1]] = true
	}
	return len(exits)
}

// installForTutorial stands in for the tutorial's first step, which needs a package index. The suite
// `install` tests `make install`.
func (r *reader) installForTutorial(python string) {
	r.T.Helper()
	r.next("make install")
	r.Shell(`mkdir -p ~/.local ~/tutorial/venv/bin`)
	require.NoError(r.T, os.Symlink(r.Bin, r.Path(".local/bin")))
	scrapy := r.Write("tutorial/venv/bin/scrapy", fmt.Sprintf("#!/bin/sh\nexec %s -B -m scrapy \"$@\"\n", python))
	require.NoError(r.T, os.Chmod(scrapy, 0o700))
}

func TestManual_TutorialCrawlsPolitely(t *testing.T) {
	t.Parallel()
	for name, python := range scrapyPythons {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			followTutorial(t, python)
		})
	}
}

func followTutorial(t *testing.T, python string) {
	t.Helper()
	const (
		pool     = "tutorial/fleet/pool.yaml"
		settings = "tutorial/fleet/egressfleet.yaml"
		project  = "tutorial/shopbot/"
		products = 30
	)
	r := newReader(t, "docs/tutorial.md")
	r.InstanceDir = r.Path("tutorial/fleet/state/instances")
	r.installForTutorial(python)
	site := r.leaveRunning("practice_site.py", fleettest.RepoPath(t, "."), "The practice site is at")

	r.run("egressfleet init")
	r.Write(pool, r.ports.Replace(r.Read(pool)))
	out := r.run("/products/1")
	require.Contains(t, out, "Product 1")
	require.Contains(t, out, "disallows this URL for ShopBot")
	require.Empty(t, r.Instances())

	r.run("scrapy startproject")
	for _, substr := range []string{"USER_AGENT", "scrapy.Spider"} {
		file := r.next(substr)
		r.Write(project+file.File, file.Code)
	}
	crawl := func() {
		require.Regexp(t, `127\.0\.0\.1 +31 +0 +robots×1`, r.run("scrapy crawl"))
		require.Equal(t, products, strings.Count(r.Read(project+"products.jsonl"), `"name": "Product `))
	}
	crawl()
	require.Empty(t, r.Instances())

	up := r.leaveRunning("egressfleet up", ".", "egressfleet is ready")
	const lastOfFirstRule = "banStatus: [403]}\n"
	r.Write(settings, strings.Replace(r.Read(settings), lastOfFirstRule, lastOfFirstRule+r.next("match:").Code, 1))
	up.WaitUntil(func() bool { return strings.Contains(up.Log.String(), "applied the edited settings") })
	crawl()
	require.Regexp(t, `/products/30 +ShopBot/`, site.Log.String())
	require.NotRegexp(t, `/private/| 429 |\d 127\.0\.0\.1 `, site.Log.String())

	out = r.run("egressfleet top")
	require.Contains(t, out, "of 3/s")
	require.Contains(t, out, "All is well")
	r.run("egressfleet down")
	require.NoError(t, up.Wait())
	require.Empty(t, r.Instances())
	require.Empty(t, r.unread)
}

func TestManual_GettingStartedLeavesNothingBehind(t *testing.T) {
	t.Parallel()
	r := newReader(t, "docs/getting-started.md")
	require.NoError(t, os.Remove(r.Path("bin")))
	require.NoError(t, os.Symlink(r.Bin, r.Path("bin")))
	r.next("make run")
	dev := r.StartDev()
	r.Setenv("TEMPORAL_ADDRESS", regexp.MustCompile(`(?m)^Temporal +(\S+)`).FindStringSubmatch(dev.Log.String())[1])

	require.Contains(t, r.run("kind: Pool"), "3 of 3 ready")
	// The gateway learns of a ready member a moment after the CLI does.
	takeTurns := r.next("pool-shop:").Code
	dev.WaitUntil(func() bool { return countExits(r.Shell(takeTurns)) == 3 })
	require.Equal(t, 1, countExits(r.run("session-")))
	require.Contains(t, r.run("/v1/discovery"), `"ok"`)
	require.Contains(t, r.run("status"), "shop: Ready")
	require.Contains(t, r.run("get --pool"), "shop-")
	require.Contains(t, r.run("explain"), "is Ready")
	require.Contains(t, r.run("rotate"), "5 of 5 ready")
	require.Contains(t, r.run("delete pool"), "is gone")
	require.Contains(t, r.run("kind: Proxy"), "mine is gone")

	dev.Interrupt()
	r.next("make clean-dev")
	r.starter("dev", "clean")
	require.Empty(t, r.Instances())
	require.Empty(t, r.unread)
}
