package runner

import (
	"io"
	"strings"

	"github.com/egressfleet/egressfleet/starter/internal/run/runsummary"
)

// prefixed marks each line as egressfleet's, because the command writes to the same stream. Each write must end with a
// line break.
type prefixed struct{ to io.Writer }

func (p prefixed) Write(text []byte) (int, error) {
	var marked strings.Builder
	for line := range strings.Lines(string(text)) {
		marked.WriteString(runsummary.Prefix + line)
	}
	_, err := io.WriteString(p.to, marked.String())
	return len(text), err
}
