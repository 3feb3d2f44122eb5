package lifecycle

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

const (
	stepInterval = 200 * time.Millisecond
	// Rates are per mille and step. deleteRate applies to each zone, the others to each
	// instance.
	bootRate, deleteRate = 250, 120
	vanishRate, stopRate = 2, 2
)

// simulator drives the backend's asynchronous behaviour. Instances boot, deletions complete, and
// during the fault phase some instances vanish or stop.
type simulator struct {
	*backend
	random    *rand.Rand
	disrupted map[string]bool // UIDs; a second loss in a row would make the workflow back off
}

// run steps the backend until ctx is done. Disruptions stop when faultsDone is closed.
func (s *simulator) run(ctx context.Context, faultsDone <-chan struct{}) {
	tick := time.NewTicker(stepInterval)
	defer tick.Stop()
	for faulty := true; ; {
		select {
		case <-ctx.Done():
			return
		case <-faultsDone:
			faulty, faultsDone = false, nil
		case <-tick.C:
			s.step(faulty)
		}
	}
}

func (s *simulator) step(faulty bool) {
	defer s.beginChange()()
	for _, name := range zones {
		zone := s.zones[name]
		for _, inst := range zone.Instances() {
			s.stepInstance(zone, inst, faulty)
		}
		if s.chance(deleteRate) {
			zone.FinishDeletes()
		}
	}
}

func (s *simulator) stepInstance(zone *fake.Provider, inst providers.Instance, faulty bool) {
	switch {
	case inst.State == providers.StateProvisioning && s.chance(bootRate):
		zone.Finish(inst.ID)
	case !faulty || inst.State != providers.StateRunning || s.disrupted[inst.UID]:
	case s.chance(vanishRate):
		s.disrupted[inst.UID] = true
		zone.Lose(inst.ID)
	case s.chance(stopRate):
		s.disrupted[inst.UID] = true
		zone.SetState(inst.ID, providers.StateTerminated)
	}
}

func (s *simulator) chance(perMille int) bool { return s.random.IntN(1000) < perMille }
