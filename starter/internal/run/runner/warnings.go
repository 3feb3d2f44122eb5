package runner

import (
	"slices"
	"strings"
	"sync"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// maxLoggedWarnings bounds the summary of a long run whose fleet keeps failing in new ways.
const maxLoggedWarnings = 1_000

// warningLog keeps the warnings among a run's output for its summary. It is safe for concurrent use.
//
// They come from the run, from its host and from the cleanup, and meet only as text. So a warning is whatever a reader
// sees marked as one. Each write must be a whole message.
type warningLog struct {
	mu       sync.Mutex
	warnings []string
}

func (l *warningLog) Write(text []byte) (int, error) {
	// The host marks the problems of the status by their severity.
	marks := []string{
		"warning: ", strings.ToUpper(string(v1.SeverityWarning)) + ": ", strings.ToUpper(string(v1.SeverityCritical)) + ": ",
	}
	for _, mark := range marks {
		if warning, isMarked := strings.CutPrefix(string(text), mark); isMarked {
			l.add(strings.TrimSpace(warning))
		}
	}
	return len(text), nil
}

func (l *warningLog) add(warning string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.warnings) < maxLoggedWarnings && !slices.Contains(l.warnings, warning) {
		l.warnings = append(l.warnings, warning)
	}
}

func (l *warningLog) all() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.warnings)
}
