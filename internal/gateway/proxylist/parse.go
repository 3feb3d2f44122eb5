package proxylist

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"regexp"
	"strings"
)

const (
	formatAuto   = "auto"
	maxLineBytes = 4096
	// maxReported limits the bad lines that are logged for one version of the file.
	maxReported = 20
)

// markup matches the start of HTML or JSON. An error page may mention an address on a line of its own.
var markup = regexp.MustCompile(`^(<|\{|\[\s*([{"\]]|$))`)

type parser struct {
	scheme, format string
	layouts        []layout
}

func newParser(opts Options) (parser, error) {
	scheme, err := parseScheme(cmp.Or(opts.Scheme, "http"))
	if err != nil {
		return parser{}, fmt.Errorf("gateway.upstreamsScheme: %q: %w", opts.Scheme, err)
	}
	p := parser{scheme: scheme, format: cmp.Or(opts.Format, formatAuto)}
	if p.layouts, err = layoutsFor(p.format); err != nil {
		return parser{}, fmt.Errorf("gateway.upstreamsFormat: %w", err)
	}
	return p, nil
}

type badLine struct {
	number int
	err    error
}

// list is a parsed file.
type list struct {
	entries  []Entry
	skipped  int
	reported []badLine // the first maxReported skipped lines
}

func (l *list) skip(number int, err error) {
	if l.skipped++; l.skipped <= maxReported {
		l.reported = append(l.reported, badLine{number, err})
	}
}

// parse returns the distinct entries of text, without IDs. It fails if there are none.
func (p parser) parse(text string) (list, error) {
	var l list
	seen := map[identity]bool{}
	parseLine := p.parseLine
	first := true
	for number, line := range contentLines(text) {
		if first {
			first = false
			if err := checkFileType(line); err != nil {
				return l, err
			}
			if header, ok := parseHeader(line, p.scheme); ok {
				parseLine = header.parseRow
				continue
			}
		}
		if len(line) > maxLineBytes {
			l.skip(number, fmt.Errorf("the line is longer than %d bytes; put one proxy on each line", maxLineBytes))
		} else if e, err := parseLine(line); err != nil {
			l.skip(number, err)
		} else if !seen[e.identity()] {
			seen[e.identity()] = true
			l.entries = append(l.entries, e)
		}
	}
	return l, l.requireEntries()
}

func checkFileType(firstLine string) error {
	switch {
	case markup.MatchString(firstLine):
		return errors.New("the file holds HTML or JSON; export the list as text or CSV")
	case strings.Contains(firstLine, "\x00"):
		return errors.New("the file is binary or UTF-16; save it as UTF-8 text")
	}
	return nil
}

func (l *list) requireEntries() error {
	switch {
	case len(l.entries) > 0:
		return nil
	case l.skipped > 0:
		return fmt.Errorf("no line is valid; line %d: %w", l.reported[0].number, l.reported[0].err)
	}
	return errors.New("the file lists no proxy; add a line such as http://user:password@host:port")
}

// contentLines yields trimmed lines with their numbers, except blank lines and comments.
func contentLines(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for line := range strings.Lines(text) {
			number++
			// Concatenated exports have a byte order mark on later lines too.
			line = strings.TrimSpace(strings.TrimPrefix(line, "\ufeff"))
			if line != "" && line[0] != '#' && !yield(number, line) {
				return
			}
		}
	}
}
