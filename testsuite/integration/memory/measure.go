//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/temporalserver"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
	"github.com/egressfleet/egressfleet/testsuite/harness/workerproc"
)

// measurements cover the worker's whole lifetime.
type measurements struct {
	usage.Usage
	collections int64 // Go GC cycles
	paused      string
	faults      int64 // injected backend faults
	lists       int   // successful discovery calls during preemption
	misses      int   // discovery calls that failed from overload
	failed      int   // failed workflow tasks
}

func (m measurements) String() string {
	return fmt.Sprintf("%s collections=%d gc_paused=%ss backend_faults=%d lists=%d misses=%d failed_workflow_tasks=%d",
		m.Usage, m.collections, m.paused, m.faults, m.lists, m.misses, m.failed)
}

// collectResults fills in m and checks the limits and the run's coverage.
func (s *suite) collectResults(ctx context.Context, m *measurements) (err error) {
	if err := s.container.worker.Alive(); err != nil {
		return err
	}
	if m.Usage, err = s.container.usage(); err != nil {
		return err
	}
	metrics, err := workerproc.Send(ctx, http.MethodGet, s.metricsURL+"/metrics", "")
	if err != nil {
		return err
	}
	var failed []string
	if m.failed, failed, err = temporalserver.FailedTasks(metrics); err != nil {
		return err
	}
	m.faults = s.cloud.faultCount.Load()
	m.paused = usage.Field(metrics, "go_gc_duration_seconds_sum")
	m.collections, err = strconv.ParseInt(usage.Field(metrics, "go_gc_duration_seconds_count"), 10, 64)
	switch {
	case err != nil:
		return fmt.Errorf("go_gc_duration_seconds_count: %w", err)
	case m.PeakRSS > limit:
		return fmt.Errorf("worker used %d bytes, above the limit of %d, so it was not in the cgroup", m.PeakRSS, limit)
	case m.MajorFaults > s.container.binarySize/int64(os.Getpagesize()):
		// The whole binary does not fit beside the heap, but the part in use must.
		return fmt.Errorf("worker had %d major faults, more than its binary has pages, so it was thrashing", m.MajorFaults)
	case m.failed > 0:
		return fmt.Errorf("worker failed %d workflow tasks: %s; see its log", m.failed, strings.Join(failed, ", "))
	case m.faults == 0:
		return errors.New("insufficient coverage: the backend never failed")
	case m.lists == 0:
		return errors.New("insufficient coverage: discovery never succeeded")
	}
	return nil
}

// logUsage prints the worker's current usage.
func (s *suite) logUsage(ctx context.Context, label string) error {
	metrics, err := workerproc.Send(ctx, http.MethodGet, s.metricsURL+"/metrics", "")
	if err != nil {
		return errors.Join(err, s.container.worker.Alive())
	}
	used, err := s.container.usage()
	if err != nil {
		return err
	}
	fmt.Printf("%s: %s, %s heap=%s goroutines=%s collections=%s\n", time.Since(s.started).Round(time.Second), label, used,
		usage.Field(metrics, "go_memstats_heap_inuse_bytes"), usage.Field(metrics, "go_goroutines"),
		usage.Field(metrics, "go_gc_duration_seconds_count"))
	return nil
}

// checkConfinement verifies that the process is restricted as it is in the image.
func (c *container) checkConfinement() error {
	status, err := c.readProc("status")
	if err != nil {
		return err
	}
	mounts, err := c.readProc("mounts")
	if err != nil {
		return err
	}
	cgroups, err := c.readProc("cgroup")
	if err != nil {
		return err
	}
	gomem, err := c.heapLimit()
	if err != nil {
		return err
	}
	var errs []error
	for label, ok := range map[string]bool{
		"run as the image's user":     usage.Field(status, "Uid:") == strconv.Itoa(imageUID),
		"have no capabilities":        strings.Trim(usage.Field(status, "CapEff:"), "0") == "",
		"have no_new_privs set":       usage.Field(status, "NoNewPrivs:") == "1",
		"have a read-only root":       rootIsReadOnly(mounts),
		"be in the cgroup":            strings.Contains(cgroups, c.cgroup[strings.LastIndex(c.cgroup, "/"):]),
		"leave memory for its binary": gomem > 0 && gomem <= max(limit/2, limit-c.binarySize),
	} {
		if !ok {
			errs = append(errs, fmt.Errorf("the worker must %s", label))
		}
	}
	return errors.Join(errs...)
}

func rootIsReadOnly(mounts string) bool {
	for line := range strings.Lines(mounts) {
		if fields := strings.Fields(line); len(fields) > 3 && fields[1] == "/" {
			return strings.HasPrefix(fields[3]+",", "ro,")
		}
	}
	return false
}

// heapLimit returns the GOMEMLIMIT that the worker logged at startup.
func (c *container) heapLimit() (int64, error) {
	text, err := os.ReadFile(c.log)
	if err != nil {
		return 0, err
	}
	for line := range bytes.Lines(text) {
		var entry struct{ MemoryLimit int64 }
		if json.Unmarshal(line, &entry) == nil && entry.MemoryLimit != 0 {
			return entry.MemoryLimit, nil
		}
	}
	return 0, errors.New("the worker's log has no memoryLimit")
}
