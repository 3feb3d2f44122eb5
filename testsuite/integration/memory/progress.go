//go:build linux

package main

import (
	"context"
	"fmt"
	"time"
)

// logProgress periodically prints the instance count and usage until ctx is done.
func (s *suite) logProgress(ctx context.Context) {
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			u, err := s.container.usage()
			if err != nil {
				return // the worker has exited, which the workload reports
			}
			fmt.Printf("%s: instances=%d %s\n", now.Sub(s.started).Round(time.Second), len(s.cloud.Instances()), u)
		case <-ctx.Done():
			return
		}
	}
}
