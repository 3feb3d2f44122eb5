package banwatch

import (
	"strings"
	"sync"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/lru"
)

const (
	// lossesToBan is how many comparisons in a row an exit must lose.
	//
	// If a site refuses a share p of all requests at random, an exit's next loss comes before its next success with
	// probability p/(1+p). For 30%, seven in a row have odds of 1 in 29,000, which a long crawl would meet. But
	// long before, some exit is served after a loss, which a ban never allows. For randomMemory from then on, the
	// host needs twice as many, and the odds are 1 in 800 million.
	lossesToBan  = 7
	randomMemory = time.Hour

	// roundsToBan is how many of the losses must not overlap in time: the denial of each came after the previous
	// one was counted. When a site refuses everyone for a moment, all requests in flight are refused and their
	// retries served, which is one event however many they are.
	roundsToBan = 3

	// denialsToInvestigate is how many denials in a row make the gateway compare an exit itself. It does so
	// again after investigationInterval, or as soon as the streak has doubled. A site that refuses the peers too
	// wants no crawl, and always gets the whole interval.
	denialsToInvestigate  = 3
	investigationInterval = 30 * time.Second

	// maxRecords bounds the streaks, and separately the hosts that refuse at random.
	maxRecords = 10_000
)

type hostExit struct{ host, exit string }

// streak is what an exit has met at a host since it was last served.
type streak struct {
	host    string
	denials int // of clients' requests
	losses  int
	rounds  int // losses whose denial came after the previous such loss
	// epoch advances when losses starts again. A peer's response comes some time after the denial, and proves
	// nothing if the exit has been served meanwhile.
	epoch int

	investigating     bool
	investigatedAt    time.Time
	investigatedAfter int // so many denials
	// peerWasRefused is set if the last investigation has found that the site refuses a peer just the same.
	peerWasRefused bool
}

// mark is the point in a streak at which a denial came.
type mark struct {
	streak *streak
	epoch  int
	rounds int
}

type verdict int

const (
	undecided verdict = iota
	cleared
	banned
)

// evidence holds the streaks. Its lock also guards their fields.
type evidence struct {
	mu       sync.Mutex
	streaks  *lru.Cache[hostExit, *streak]
	randomAt *lru.Cache[string, time.Time] // when a host last showed that it refuses at random
}

func newEvidence() *evidence {
	return &evidence{streaks: lru.New[hostExit, *streak](maxRecords), randomAt: lru.New[string, time.Time](maxRecords)}
}

func (e *evidence) served(key hostExit) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if s, ok := e.streaks.Peek(key); ok {
		e.clearLosses(s)
		s.denials = 0
		s.investigatedAfter = 0
		s.peerWasRefused = false
	}
}

// servedOwnRequest leaves the count of denials, so that a run of forbidden pages is investigated less and less.
func (e *evidence) servedOwnRequest(m mark) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.clearLosses(m.streak)
}

// clearLosses needs the lock.
func (e *evidence) clearLosses(s *streak) {
	if s.losses > 0 {
		e.randomAt.Add(s.host, time.Now())
	}
	s.losses = 0
	s.rounds = 0
	s.epoch++
}

func (e *evidence) denied(key hostExit) mark {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, ok := e.streaks.Get(key)
	if !ok {
		key.host = strings.Clone(key.host)
		s = &streak{host: key.host}
		e.streaks.Add(key, s)
	}
	s.denials++
	return mark{s, s.epoch, s.rounds}
}

// suspects reports whether an exit's latest response from a host was a denial.
func (e *evidence) suspects(key hostExit) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, ok := e.streaks.Peek(key)
	return ok && s.denials > 0
}

// lost counts a lost comparison.
func (e *evidence) lost(m mark) verdict {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := m.streak
	if s.epoch != m.epoch {
		return cleared
	}
	needed := lossesToBan
	if at, ok := e.randomAt.Get(s.host); ok && time.Since(at) < randomMemory {
		needed *= 2
	}
	s.losses++
	if m.rounds >= s.rounds {
		s.rounds++
	}
	if s.losses < needed || s.rounds < roundsToBan {
		return undecided
	}
	// When the ban ends, the exit starts afresh.
	*s = streak{host: s.host, epoch: s.epoch + 1, investigating: s.investigating}
	return banned
}

// beginInvestigation reports whether one is due. If so, the caller must end it.
func (e *evidence) beginInvestigation(m mark) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	s := m.streak
	if s.investigating || s.denials < s.investigatedAfter+denialsToInvestigate {
		return false
	}
	hasDoubled := s.denials >= 2*max(s.investigatedAfter, denialsToInvestigate)
	isDueEarly := hasDoubled && !s.peerWasRefused
	if !isDueEarly && time.Since(s.investigatedAt) < investigationInterval {
		return false
	}
	s.investigating = true
	s.peerWasRefused = false
	s.investigatedAt = time.Now()
	s.investigatedAfter = s.denials
	return true
}

// tied notes that an investigation has ended with both exits refused.
func (e *evidence) tied(m mark) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m.streak.peerWasRefused = true
}

func (e *evidence) endInvestigation(m mark) {
	e.mu.Lock()
	defer e.mu.Unlock()
	m.streak.investigating = false
}
