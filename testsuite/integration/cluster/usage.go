//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/sleep"
	"github.com/egressfleet/egressfleet/testsuite/harness/program"
	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

const idleDuration = 10 * time.Second

// resources is the total usage of the processes of one kind.
type resources struct {
	CPU    time.Duration
	Memory int64 // proportional set size in bytes
}

// add returns u plus the usage of a process and its exited children.
func (u resources) add(proc usage.Usage, pss int64) resources {
	return resources{CPU: u.CPU + proc.CPU() + proc.Children, Memory: u.Memory + pss}
}

// resourcesByKind returns the current usage. Exited processes contribute their CPU time.
func (s *suite) resourcesByKind() map[string]resources {
	all, kinds := map[string]resources{}, map[int]string{}
	for kind, programs := range map[string][replicas]*program.Program{
		"Temporal": s.servers, "workers": s.workers, "APIs": s.apis,
	} {
		exited := resources{}
		for _, p := range programs {
			exited.CPU += p.CPUTime
			kinds[p.PID()] = kind
		}
		all[kind] = exited
	}
	found, _ := filepath.Glob("/proc/[0-9]*/comm")
	for _, path := range found {
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(path)))
		name, _ := os.ReadFile(path) //nolint:gosec // a /proc path
		kind := kinds[pid]
		if string(name) == "postgres\n" {
			kind = "PostgreSQL"
		}
		if kind == "" {
			continue
		}
		proc, err := usage.Of(pid)
		pss, pssErr := usage.PSS(pid)
		if errors.Join(err, pssErr) == nil { // the process may have exited
			all[kind] = all[kind].add(proc, pss)
		}
	}
	return all
}

// formatUsage formats the CPU time used since before, and the current memory.
func formatUsage(before, now map[string]resources) string {
	var parts []string
	for _, kind := range slices.Sorted(maps.Keys(now)) {
		parts = append(parts, fmt.Sprintf("%s %.1f s and %d MiB", kind,
			(now[kind].CPU-before[kind].CPU).Seconds(), now[kind].Memory>>20))
	}
	return strings.Join(parts, ", ")
}

// measureIdle logs the usage of an idle fleet.
func (s *suite) measureIdle(ctx context.Context) error {
	before := s.resourcesByKind()
	if err := sleep.For(ctx, idleDuration); err != nil {
		return err
	}
	size, err := s.database.size(ctx)
	if err != nil {
		return err
	}
	s.logf("idle for %s: %s; database size %d MiB", idleDuration, formatUsage(before, s.resourcesByKind()), size>>20)
	return nil
}
