// Package terminal detects a terminal's size and colour support, and renders tables and
// paragraphs that fit it.
package terminal

import (
	"os"

	"golang.org/x/term"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Screen describes an output device. The zero value is a file or pipe: unlimited size and no
// colour.
type Screen struct {
	Width  int // in cells; 0 means unlimited
	Height int // in lines; 0 means unlimited
	Colour bool
}

// defaultWidth applies if the terminal does not report its size.
const defaultWidth = 80

// Of returns the Screen for f, or the zero value if f is not a terminal. A non-empty NO_COLOR or
// TERM=dumb disables colour.
func Of(f *os.File, getenv func(string) string) Screen {
	if !Is(f) {
		return Screen{}
	}
	width, height, err := term.GetSize(int(f.Fd()))
	if err != nil || width <= 0 {
		width, height = defaultWidth, 0
	}
	return Screen{Width: width, Height: height, Colour: getenv("NO_COLOR") == "" && getenv("TERM") != "dumb"}
}

// Is reports whether a file is a terminal.
func Is(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// Clean collapses whitespace and replaces unprintable characters, so that untrusted text cannot
// inject escape sequences.
func Clean(text string) string { return plaintext.PrintableLine(text) }

// Escape sequences that move the cursor and erase text.
const (
	Erase     = "\r\x1b[K"       // erase the line
	EndOfLine = "\x1b[K"         // erase to the end of the line
	Home      = "\x1b[H"         // move to the top left
	Rest      = "\x1b[J"         // erase to the end of the screen
	Blank     = "\x1b[2J" + Home // clear the screen
)

// Cut truncates text to one line. It leaves the last cell free, because some terminals wrap when
// it is filled.
func (s Screen) Cut(text string) string {
	if s.Width == 0 {
		return text
	}
	return ruler().Truncate(text, max(s.Width-1, 0), ellipsis)
}
