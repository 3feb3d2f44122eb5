package local_test

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"testing"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/local"
)

// These variables make the test binary act as a worker that creates instances and exits.
const (
	envWorkerDir     = "EGRESSFLEET_TEST_DIR"
	envWorkerCreates = "EGRESSFLEET_TEST_CREATES"
)

// Like the worker, the test binary doubles as the proxy executable.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == local.Command {
		os.Exit(local.Main(os.Args[2:]))
	}
	// Skip the race detector's one-second sleep when each child exits.
	if err := os.Setenv("GORACE", "atexit_sleep_ms=0"); err != nil {
		os.Exit(1)
	}
	if dir := os.Getenv(envWorkerDir); dir != "" {
		os.Exit(worker(dir, os.Getenv(envWorkerCreates)))
	}
	os.Exit(m.Run())
}

// worker creates instances concurrently and prints each ID as it completes.
func worker(dir, creates string) int {
	n, err := strconv.Atoi(creates)
	if err != nil {
		return 1
	}
	p, err := local.New(context.Background(), providerName, installation, local.Config{Dir: dir})
	if err != nil {
		return 1
	}
	ids := make(chan string)
	for i := range n {
		go func() {
			id, err := p.Create(context.Background(), request(workerUID(i)))
			if err != nil {
				fmt.Fprintln(os.Stderr, err)
				os.Exit(1)
			}
			ids <- id
		}()
	}
	for range n {
		fmt.Println(<-ids)
	}
	return 0
}

func workerUID(i int) string { return "worker-" + strconv.Itoa(i) }

func request(uid string) providers.CreateRequest {
	return providers.CreateRequest{
		Name: providers.NameFromUID(uid), UID: uid, Attempt: 1, Installation: installation,
		Owner: providers.Owner("default", uid), SpecMark: `{"port":3128}`, Port: 3128,
		Labels: map[string]string{"team": "crawlers"},
	}
}
