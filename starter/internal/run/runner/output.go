package runner

import (
	"io"
	"strings"
	"sync"

	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// prefixedOutput marks each line as egressfleet's, because the command writes to the same stream. Each write must end
// with a line break. It is safe for concurrent use.
type prefixedOutput struct {
	mu sync.Mutex
	to io.Writer
}

func (o *prefixedOutput) Write(text []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for line := range strings.Lines(string(text)) {
		_, _ = io.WriteString(o.to, runsummary.Prefix+line) // a closed terminal must not stop the cleanup
	}
	return len(text), nil
}
