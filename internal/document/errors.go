package document

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"

	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

const (
	maxErrors       = 10
	maxQuotedBytes  = 80
	maxMessageBytes = 1000
)

// Error is a problem at a position in a file. The caller adds the file's name with In.
type Error struct {
	Line    int    // 0 if unknown
	Path    string // empty for the whole document
	Problem string
}

func (e *Error) Error() string {
	text := e.Problem
	if e.Path != "" {
		text = e.Path + ": " + text
	}
	if e.Line > 0 {
		text = fmt.Sprintf("line %d: %s", e.Line, text)
	}
	return text
}

func errorAt(line int, format string, args ...any) error {
	return &Error{Line: line, Problem: fmt.Sprintf(format, args...)}
}

// lineAfter returns the line of the byte that follows before.
func lineAfter(before []byte) int {
	return 1 + bytes.Count(before, []byte("\n")) + bytes.Count(before, []byte("\r")) - bytes.Count(before, []byte("\r\n"))
}

// Quote quotes text from a file for an error, escaping control characters and cutting it short.
func Quote(text string) string {
	return strconv.Quote(plaintext.Truncate(text, maxQuotedBytes))
}

// In puts a prefix, such as the name of the file, before each of the joined errors in err.
func In(prefix string, err error) error {
	return Each(err, func(err error) error { return fmt.Errorf("%s: %w", prefix, err) })
}

// Printable is Each without a change to the errors.
func Printable(err error) error { return Each(err, func(err error) error { return err }) }

// Each applies wrap to each of the joined errors in err. It keeps the first few, and makes their
// messages safe to print, since a validator may quote anything from a file.
func Each(err error, wrap func(error) error) error {
	errs := flatten(nil, err)
	if len(errs) > 2*maxErrors {
		errs = append(errs[:2*maxErrors-1], errors.New("has more errors; fix these first"))
	}
	for i, err := range errs {
		errs[i] = printable{wrap(err)}
	}
	return errors.Join(errs...)
}

func flatten(errs []error, err error) []error {
	joined, ok := err.(interface{ Unwrap() []error }) // not errors.As: a wrapper's text must stay
	switch {
	case err == nil:
		return errs
	case !ok || len(joined.Unwrap()) == 0 || err.Error() != errors.Join(joined.Unwrap()...).Error():
		return append(errs, err) // fmt.Errorf with several %w is one message
	}
	for _, err := range joined.Unwrap() {
		errs = flatten(errs, err)
	}
	return errs
}

type printable struct{ error }

func (p printable) Unwrap() error { return p.error }

// Error keeps both ends of a long message: the field is at its start and the fix at its end.
func (p printable) Error() string {
	text := p.error.Error()
	if len(text) > maxMessageBytes {
		const keep = maxMessageBytes/2 - len("…")
		text = strings.ToValidUTF8(text[:keep]+"…"+text[len(text)-keep:], "")
	}
	var b strings.Builder
	for _, r := range text {
		if unicode.IsPrint(r) {
			b.WriteRune(r)
		} else {
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
