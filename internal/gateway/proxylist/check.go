package proxylist

import (
	"fmt"
	"slices"

	"github.com/egressfleet/egressfleet/internal/base/limitfile"
)

// Checked is a list file that a gateway can use.
type Checked struct {
	Text []byte
	// Problems describes the lines that it will skip, without their text.
	Problems []string
	// HasLogins is true if the text is secret.
	HasLogins bool
}

// Check reads a list once, so path may be a pipe. It fails unless the list has at least one valid line.
func Check(path string, opts Options) (Checked, error) {
	text, err := limitfile.Read(path, maxFileBytes)
	if err != nil {
		return Checked{}, err
	}
	p, err := newParser(opts)
	if err != nil {
		return Checked{}, err
	}
	l, err := p.parse(text)
	if err != nil {
		return Checked{}, fmt.Errorf("%s: %w", path, err)
	}
	checked := Checked{Text: text}
	checked.HasLogins = slices.ContainsFunc(l.entries, func(e Entry) bool { return e.User != "" || e.Password != "" })
	for _, bad := range l.reported {
		checked.Problems = append(checked.Problems, fmt.Sprintf("line %d will be skipped: %v", bad.number, bad.err))
	}
	if more := l.skipped - len(l.reported); more > 0 {
		checked.Problems = append(checked.Problems, fmt.Sprintf("%d more lines will be skipped", more))
	}
	return checked, nil
}
