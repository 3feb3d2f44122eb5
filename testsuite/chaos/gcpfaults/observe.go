package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/testsuite/gcefake"
)

// settle waits until nothing is missing. What still is when the time is over is part of
// the evidence.
func (w *suite) settle(ctx context.Context, what string, missing func(context.Context) []string) error {
	start := time.Now()
	for {
		left := missing(ctx)
		if len(left) == 0 {
			w.logf("%s after %s", what, time.Since(start).Round(time.Second))
			return ctx.Err()
		}
		if time.Since(start) > settleTimeout {
			for _, one := range left {
				w.unsettled = append(w.unsettled, what+": "+one)
			}
			return nil
		}
		if err := wait(ctx, pollInterval); err != nil {
			return err
		}
	}
}

// notServing lists proxies that are not running, and unexpected proxy or instance counts.
func (w *suite) notServing(ctx context.Context) (pending []string) {
	listed, err := w.fleet.List(ctx, namespace)
	if err != nil {
		return []string{err.Error()}
	}
	for _, p := range listed {
		if p.Status.Phase != v1.PhaseRunning {
			pending = append(pending, fmt.Sprintf("%s is %s %v", p.Metadata.Name, p.Status.Phase, p.Status.Conditions))
		}
	}
	if n := len(listed); n != proxies {
		pending = append(pending, fmt.Sprintf("%d proxies are listed", n))
	}
	if n := len(w.cloud.Instances()); n != proxies {
		pending = append(pending, fmt.Sprintf("%d instances", n))
	}
	return pending
}

// remaining lists the proxies and instances that still exist.
func (w *suite) remaining(ctx context.Context) (pending []string) {
	listed, err := w.fleet.List(ctx, namespace)
	if err != nil {
		return []string{err.Error()}
	}
	for _, p := range listed {
		pending = append(pending, fmt.Sprintf("%s is %s %v", p.Metadata.Name, p.Status.Phase, p.Status.Conditions))
	}
	if n := len(w.cloud.Instances()); n > 0 {
		pending = append(pending, fmt.Sprintf("%d instances", n))
	}
	return pending
}

// preempt simulates the preemption of some Spot instances.
func (w *suite) preempt() {
	all := w.cloud.Instances()
	slices.Reverse(all)
	for _, i := range all[:min(preempted, len(all))] {
		if i.GetStatus() == gcefake.Running {
			w.cloud.Instance(gcefake.Place{Zone: zoneOf(i.GetZone()), Name: i.GetName()}).Preempt()
		}
	}
}

func (w *suite) observe() observations {
	e := observations{
		Proxies: proxies, Unsettled: w.unsettled, History: w.cloud.History(), Calls: len(w.cloud.Calls()),
	}
	for _, i := range w.cloud.Instances() {
		e.Instances = append(e.Instances, i.GetSelfLink())
	}
	for _, d := range w.cloud.Disks() {
		e.Disks = append(e.Disks, d.GetSelfLink())
	}
	for _, f := range w.cloud.Firewalls() {
		e.Firewalls = append(e.Firewalls, f.GetSelfLink())
	}
	return e
}
