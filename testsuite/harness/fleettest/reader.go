package fleettest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/manual"
)

// Reader follows a page of the manual from top to bottom, as its reader would.
type Reader struct {
	*Env
	Unread []manual.Block // without the blocks that show output
	Ports  *strings.Replacer
}

// NewReader gives the page a home directory of its own, and free ports in place of those that it names.
func NewReader(t *testing.T, page string) *Reader {
	t.Helper()
	r := &Reader{Env: NewDev(t)}
	gatewayPort := strconv.Itoa(Port(t))
	r.Setenv("EGRESSFLEET_GATEWAY_PORT", gatewayPort)
	r.Setenv("HOME", r.Dir)
	r.Ports = strings.NewReplacer(
		"8888", gatewayPort,
		"8080", strconv.Itoa(r.APIPort),
		"8000", strconv.Itoa(Port(t)),
		"3128", strconv.Itoa(Port(t)),
		"3130", strconv.Itoa(Port(t)),
		"3131", strconv.Itoa(Port(t)),
	)
	r.Unread = slices.DeleteFunc(manual.Blocks(ReadRepoFile(t, page)), func(block manual.Block) bool {
		return block.Language == "text"
	})
	r.Write("terminal", "")
	return r
}

// Next returns the page's next block, which must contain substr.
func (r *Reader) Next(substr string) manual.Block {
	r.T.Helper()
	require.NotEmpty(r.T, r.Unread, "the page ends before a block with %q", substr)
	block := r.Unread[0]
	r.Unread = r.Unread[1:]
	require.Contains(r.T, block.Code, substr, "the page's next block")
	block.Code = r.Ports.Replace(block.Code)
	return block
}

// RunNext runs the next block and returns its output. As in a terminal, the working directory and the
// exported variables carry over to later blocks.
func (r *Reader) RunNext(substr string) string {
	r.T.Helper()
	const remember = `{ export -p; printf 'cd %q\n' "$PWD"; } >~/terminal`
	return r.Shell("source ~/terminal\n" + r.Next(substr).Commands() + remember)
}

// MakeRun stands in for the next block, `make run`, with the programs that the suite has built.
func (r *Reader) MakeRun() *Process {
	r.T.Helper()
	r.Next("make run")
	dev := r.StartDev()
	r.Setenv("TEMPORAL_ADDRESS", regexp.MustCompile(`(?m)^Temporal +(\S+)`).FindStringSubmatch(dev.Log.String())[1])
	return dev
}

var exitAddress = regexp.MustCompile(`exit-ip="([\d.]+)"`)

// CountExits returns the number of different exits that Proxy-Status headers name.
func CountExits(text string) int {
	exits := map[string]bool{}
	for _, match := range exitAddress.FindAllStringSubmatch(text, -1) {
		exits[match[1]] = true
	}
	return len(exits)
}
