package lifecycle

import (
	"fmt"

	"github.com/egressfleet/egressfleet/testsuite/chaos/scenario"
)

func (s *suite) report(res result) scenario.Report {
	return scenario.Report{
		InvariantsHold: res.passed(), Violations: res.Violations, Gaps: s.coverageGaps(),
		Summary: fmt.Sprintf("chaos: operations=%d kills=%d duplicates=%d leaks=%d lost=%d",
			s.accepted.Load(), s.kills.Load(), res.Duplicates, res.Leaks, res.Lost),
	}
}

// coverageGaps lists the operations and faults that have not occurred often enough.
func (s *suite) coverageGaps() (gaps []string) {
	if n := s.kills.Load(); n < minKills {
		gaps = append(gaps, fmt.Sprintf("%d worker kills, want at least %d", n, minKills))
	}
	if n, want := s.accepted.Load(), min(minAccepted, int64(s.Operations)); n < want {
		gaps = append(gaps, fmt.Sprintf("%d of %d operations accepted, want at least %d", n, s.Operations, want))
	}
	for _, name := range s.backend.missing() {
		gaps = append(gaps, "never injected: "+name)
	}
	return gaps
}
