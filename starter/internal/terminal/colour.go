package terminal

import (
	"slices"
	"strings"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// ECMA-48 SGR sequences.
const (
	reset  = "\x1b[0m"
	bold   = "\x1b[1m"
	red    = "\x1b[31m"
	green  = "\x1b[32m"
	yellow = "\x1b[33m"
)

// Paint colours a cell of the PHASE, HEALTH or READY column according to its value. head is the
// column's header.
func Paint(head, cell string) string {
	if !slices.Contains([]string{"PHASE", "HEALTH", "READY"}, head) {
		return cell
	}
	switch cell {
	case "Running", "Ready", "healthy", "yes":
		return green + cell + reset
	case "Blocked", "Stalled", "Degraded", "unhealthy", "no":
		return red + cell + reset
	case "Pending", "Progressing", "Provisioning", "Replacing", "Deleting", "Gone":
		return yellow + cell + reset
	default:
		return cell
	}
}

// Escape makes control and bidirectional characters visible, except newline, tab and, if the screen
// supports colour, this package's colours.
func (s Screen) Escape(text string) string {
	if !s.Colour {
		return plaintext.Escape(text)
	}
	return plaintext.EscapeExcept(text, reset, bold, red, green, yellow)
}

// Diff escapes a unified diff, and colours it if the screen supports colour.
func (s Screen) Diff(text string) string {
	text = plaintext.Escape(text)
	if !s.Colour {
		return text
	}
	var b strings.Builder
	for line := range strings.Lines(text) {
		colour := map[byte]string{'+': green, '-': red, '@': yellow}[line[0]]
		if colour == "" {
			b.WriteString(line)
			continue
		}
		b.WriteString(colour + strings.TrimSuffix(line, "\n") + reset + "\n")
	}
	return b.String()
}
