//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// observations are the input of evaluate.
type observations struct {
	Proxies, Kills int
	Adopted        int      // proxies recovered after the database loss
	Restored       int      // proxies newer than the backup that were recovered
	Mismatches     []string // expectations that were not met within settleTimeout
	Collected      int      // instances deleted by GC after the loss
	Touched        []string // backend changes between the loss and the end of adoption
	Gaps           []string // situations that the run failed to exercise
	History        []gcefake.Happening
	Leaked         []string // instances left after all proxies were deleted
	FailedTasks    []string // workflow tasks that failed after the kill phase
}

// result counts violations and has one message for each.
type result struct {
	Lost, Duplicates int
	Violations       []string
}

func (v *result) note(format string, args ...any) {
	v.Violations = append(v.Violations, fmt.Sprintf(format, args...))
}

// minKills covers both replicas of the server, the worker and the API.
const minKills = 6

// evaluate checks the suite's invariants.
func evaluate(e observations) (v result) {
	for _, line := range e.Mismatches {
		v.Lost++
		v.note("lost: %s", line)
	}
	for _, h := range gcefake.Doubles(e.History, providers.MarkUID) {
		v.Duplicates++
		v.note("duplicate: %s/%s of %s", h.Zone, h.Name, h.Labels[providers.MarkUID])
	}
	for _, item := range e.Leaked {
		v.note("leaked: %s", item)
	}
	for _, item := range e.Touched {
		v.note("changed after the loss: %s", item)
	}
	for _, tasks := range e.FailedTasks {
		v.note("workflow tasks failed: %s", tasks)
	}
	if e.Collected > 0 {
		v.note("GC deleted %d instances after the database loss", e.Collected)
	}
	if e.Adopted != e.Proxies {
		v.note("%d of %d proxies were adopted", e.Adopted, e.Proxies)
	}
	if e.Restored != groupSize {
		v.note("%d of %d proxies newer than the backup were adopted", e.Restored, groupSize)
	}
	for _, line := range e.Gaps {
		v.note("insufficient coverage: %s", line)
	}
	if e.Kills < minKills {
		v.note("insufficient coverage: %d kills, want at least %d", e.Kills, minKills)
	}
	return v
}

// compare returns the sorted differences between the expectations, the listed proxies and the
// names of the backend's instances.
func compare(expectations []expectation, listed []v1.Proxy, instances []string) (lines []string) {
	byName := map[string]v1.Proxy{}
	for _, p := range listed {
		byName[p.Metadata.Name] = p
	}
	used := 0
	for _, w := range expectations {
		p, found := byName[w.Name]
		delete(byName, w.Name)
		if diff := w.mismatch(p, found, instances); diff != "" {
			lines = append(lines, w.Name+" "+diff)
		} else if w.Exists {
			used++
		}
	}
	for name := range byName {
		lines = append(lines, name+" exists but was never requested")
	}
	if len(lines) == 0 && len(instances) != used {
		lines = append(lines, fmt.Sprintf("%d instances for %d proxies", len(instances), used))
	}
	slices.Sort(lines)
	return lines
}

// mismatch describes how p differs from the expectation, or returns "".
func (w expectation) mismatch(p v1.Proxy, found bool, instances []string) string {
	instance := p.Status.ProviderID[strings.LastIndexByte(p.Status.ProviderID, '/')+1:]
	switch {
	case w.Pending != "":
		return w.Pending + " was never accepted"
	case found && !w.Exists:
		return "exists but was deleted"
	case !found && w.Exists:
		return "does not exist"
	case !w.Exists:
		return ""
	case p.Spec.Port != w.Port:
		return fmt.Sprintf("has port %d, want %d", p.Spec.Port, w.Port)
	case p.Status.Phase != v1.PhaseRunning || p.Status.ObservedGeneration != p.Metadata.Generation:
		return fmt.Sprintf("is %s at generation %d of %d %v", p.Status.Phase, p.Status.ObservedGeneration,
			p.Metadata.Generation, p.Status.Conditions)
	case !slices.Contains(instances, instance):
		return "runs on " + p.Status.ProviderID + ", which the backend does not have"
	default:
		return ""
	}
}
