package gatewayrole

import (
	"slices"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/runlink"
)

// openLinks holds the links of the runs that have not ended. It is safe for concurrent use.
type openLinks struct {
	mu    sync.Mutex
	links []*runlink.WorkerSide // oldest first
}

func (o *openLinks) add(link *runlink.WorkerSide) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.links = append(o.links, link)
}

func (o *openLinks) remove(link *runlink.WorkerSide) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.links = slices.DeleteFunc(o.links, func(other *runlink.WorkerSide) bool { return other == link })
}

// runs returns the latest report of each run whose command has started, oldest run first.
//
// A run can have several links to one worker: once it is released, it dials again, and reaches the same worker for as
// long as that one has the socket. All of them lend the same port, and the newest has the latest report.
func (o *openLinks) runs() []v1.Run {
	o.mu.Lock()
	defer o.mu.Unlock()

	var runs []v1.Run
	listedPorts := map[string]bool{}
	for _, link := range slices.Backward(o.links) {
		port := link.Port.Addr().String()
		progress, hasReported := link.Progress()
		if hasReported && !listedPorts[port] {
			listedPorts[port] = true
			runs = append(runs, progress)
		}
	}
	slices.SortStableFunc(runs, func(a, b v1.Run) int { return a.StartedAt.Compare(b.StartedAt) })
	return runs
}
