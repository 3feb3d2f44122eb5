//go:build linux

package main

import (
	"context"
	"fmt"
	"time"

	"github.com/egressfleet/egressfleet/testsuite/harness/usage"
)

// usage reads it. A process that has ended has none.
func (c *container) usage() (usage.Usage, error) {
	status, err := c.readProc("status")
	if err != nil {
		return usage.Usage{}, err
	}
	stat, err := c.readProc("stat")
	if err != nil {
		return usage.Usage{}, err
	}
	return usage.Parse(status, stat)
}

// logProgress periodically prints the instance count and usage until ctx is done.
func (w *suite) logProgress(ctx context.Context) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			u, err := w.container.usage()
			if err != nil {
				return // the worker has exited, which the workload reports
			}
			fmt.Printf("%s: instances=%d %s\n", now.Sub(w.started).Round(time.Second), len(w.cloud.Instances()), u)
		case <-ctx.Done():
			return
		}
	}
}
