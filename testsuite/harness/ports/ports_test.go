package ports_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/egressfleet/egressfleet/testsuite/harness/ports"
)

// childEnv makes the test binary take that many ports, print them and exit.
const childEnv = "EGRESSFLEET_TEST_TAKE_PORTS"

func TestMain(m *testing.M) {
	if n, err := strconv.Atoi(os.Getenv(childEnv)); err == nil {
		for range n {
			port, err := ports.Take()
			if err != nil {
				panic(err)
			}
			fmt.Println(port)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestTake_NeverReturnsPortTwice(t *testing.T) {
	t.Parallel()
	const perCaller, callers = 100, 8
	var mu sync.Mutex
	seen := map[int]int{}
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for range perCaller {
				port, err := ports.Take()
				if err != nil {
					t.Error(err)
					return
				}
				mu.Lock()
				seen[port]++
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	require.Len(t, seen, perCaller*callers)
	for _, port := range takeInChild(t, 400) {
		require.NotContains(t, seen, port, "port was given to two processes")
	}
}

// takeInChild takes n ports in a second process.
func takeInChild(t *testing.T, n int) (taken []int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), childEnv+"="+strconv.Itoa(n))
	out, err := cmd.Output()
	require.NoError(t, err)
	for _, line := range strings.Fields(string(out)) {
		port, err := strconv.Atoi(line)
		require.NoError(t, err, line)
		taken = append(taken, port)
	}
	require.Len(t, taken, n)
	return taken
}

func TestTake_ReturnsUsablePort(t *testing.T) {
	t.Parallel()
	port, err := ports.Take()
	require.NoError(t, err)
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:"+strconv.Itoa(port))
	require.NoError(t, err)
	require.NoError(t, l.Close())
}
