package e2e

import (
	"os"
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
		"3131", strconv.Itoa(fleettest.Port(t)),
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
	return r.Shell("source ~/terminal\n" + r.next(substr).Commands() + remember)
}

// makeRun stands in for the next block, `make run`, with the programs that the suite has built.
func (r *reader) makeRun() *fleettest.Process {
	r.T.Helper()
	require.NoError(r.T, os.Remove(r.Path("bin")))
	require.NoError(r.T, os.Symlink(r.Bin, r.Path("bin")))
	r.next("make run")
	dev := r.StartDev()
	r.Setenv("TEMPORAL_ADDRESS", regexp.MustCompile(`(?m)^Temporal +(\S+)`).FindStringSubmatch(dev.Log.String())[1])
	return dev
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
