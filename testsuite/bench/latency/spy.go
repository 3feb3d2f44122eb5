package latency

import (
	"context"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/testsuite/fake"
)

// spyProvider reports Delete calls and counts Get calls.
type spyProvider struct {
	*fake.Provider
	mu      sync.Mutex
	deleted map[string]chan time.Time // by instance ID
	gets    map[string]int
}

func newSpyProvider(p *fake.Provider) *spyProvider {
	return &spyProvider{Provider: p, deleted: map[string]chan time.Time{}, gets: map[string]int{}}
}

// notifyDelete returns a channel that receives the time of the instance's next Delete.
func (s *spyProvider) notifyDelete(id string) <-chan time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deleted[id] = make(chan time.Time, 1)
	return s.deleted[id]
}

// Delete notifies the listener, if any, and forwards the call.
func (s *spyProvider) Delete(ctx context.Context, id string) error {
	s.mu.Lock()
	if deleted, ok := s.deleted[id]; ok {
		deleted <- time.Now()
		delete(s.deleted, id)
	}
	s.mu.Unlock()
	return s.Provider.Delete(ctx, id)
}

// Get forwards the call and counts it once it has returned.
func (s *spyProvider) Get(ctx context.Context, id string) (*providers.Instance, error) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.gets[id]++
	}()
	return s.Provider.Get(ctx, id)
}

func (s *spyProvider) wasPolled(id string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.gets[id] > 0
}
