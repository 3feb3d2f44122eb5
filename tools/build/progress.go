package main

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const progressInterval = 10 * time.Second

// reportProgress announces a build and prints the elapsed time at each interval until done is
// called.
func reportProgress(to io.Writer, t tool, interval time.Duration) (done func(error)) {
	start := time.Now()
	elapsed := func() time.Duration { return time.Since(start).Round(time.Second) }
	fmt.Fprintf(to, "building %s, as pinned in tools/%s: about %s on two cores, first time only\n",
		t.name, t.module, t.buildTime)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case <-tick.C:
				fmt.Fprintf(to, "  still building %s: %s\n", t.name, elapsed())
			}
		}
	})
	return func(err error) {
		close(stop)
		wg.Wait()
		if err == nil {
			fmt.Fprintf(to, "built %s in %s\n", t.name, elapsed())
		}
	}
}
