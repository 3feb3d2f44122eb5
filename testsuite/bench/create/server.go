package create

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/bench/livefleet"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// These variables select an existing server instead of a temporary one: its address, an existing
// namespace, and the PIDs whose CPU time is reported, such as "server=12,13 database=14".
const (
	EnvTemporal  = "BENCH_TEMPORAL"
	EnvNamespace = "BENCH_TEMPORAL_NAMESPACE"
	EnvProcesses = "BENCH_PROCESSES"
)

// Process roles for CPU accounting.
const (
	cpuServer   = "server"
	cpuDatabase = "database" // only if it is a separate process
	cpuSelf     = "worker and clients"
)

// processes maps roles to PIDs.
type processes map[string][]int

// parseProcesses reads EnvProcesses.
func parseProcesses(text string) (processes, error) {
	all := processes{}
	for token := range strings.FieldsSeq(text) {
		role, ids, ok := strings.Cut(token, "=")
		if !ok || role != cpuServer && role != cpuDatabase {
			return nil, fmt.Errorf("%s: %q is not %s=PID,PID or %s=PID", EnvProcesses, token, cpuServer, cpuDatabase)
		}
		for id := range strings.SplitSeq(ids, ",") {
			pid, err := strconv.Atoi(id)
			if err != nil {
				return nil, fmt.Errorf("%s: %q is not a process ID", EnvProcesses, id)
			}
			all[role] = append(all[role], pid)
		}
	}
	return all, nil
}

// cpuTimes returns the cumulative CPU time by role. Scanning for child processes is expensive,
// so it is done only for the database, which forks per connection.
func (fx *fixture) cpuTimes() (map[string]time.Duration, error) {
	all := map[string]time.Duration{}
	for role, pids := range fx.processes {
		for _, pid := range pids {
			elapsed, err := processCPU(pid)
			if role == cpuDatabase {
				elapsed, err = usage.TreeCPU(pid)
			}
			if err != nil {
				return nil, fmt.Errorf("reading the CPU time of %s: %w", role, err)
			}
			all[role] += elapsed
		}
	}
	return all, nil
}

func processCPU(pid int) (time.Duration, error) {
	u, err := usage.Of(pid)
	return u.CPU(), err
}

// openFleet starts a fleet on the server in EnvTemporal, or on a temporary one.
func openFleet(ctx context.Context, o livefleet.Options) (*livefleet.Fleet, processes, error) {
	self := []int{os.Getpid()}
	address := os.Getenv(EnvTemporal)
	if address == "" {
		f, err := livefleet.Open(ctx, o)
		if err != nil {
			return nil, nil, err
		}
		return f, processes{cpuSelf: self, cpuServer: {f.Server.PID()}}, nil
	}
	pids, err := parseProcesses(os.Getenv(EnvProcesses))
	if err != nil {
		return nil, nil, err
	}
	pids[cpuSelf] = self
	f, err := livefleet.Join(ctx, livefleet.Endpoint{Address: address, Namespace: os.Getenv(EnvNamespace)}, o)
	return f, pids, err
}
