package proxylist

import (
	"bytes"
	"errors"
	"iter"
	"regexp"
	"strings"
	"unicode"

	encoding "golang.org/x/text/encoding/unicode"
)

var (
	// markup matches the start of HTML or JSON. An error page may mention an address on a line of its own.
	markup = regexp.MustCompile(`^(<|\{|\[\s*([{"\]]|$))`)
	// quoted matches a line that a spreadsheet saved as one cell, or that was copied from source code.
	quoted = regexp.MustCompile(`^(?:"((?:[^"]|"")*)"|'([^']*)')[,;]*$`)
	// separatorHint is the first line of a CSV file that is meant for Excel.
	separatorHint = regexp.MustCompile(`(?i)^sep=.?[,;]*$`)
)

// decode converts UTF-16 to UTF-8, and returns other text unchanged. Legacy code pages cannot be
// told apart, so they are not converted; see checkLoginText.
func decode(content []byte) ([]byte, error) {
	for signature, kind := range map[string]string{
		"PK\x03\x04": "a spreadsheet or ZIP archive", "\xd0\xcf\x11\xe0": "a spreadsheet", "\x1f\x8b": "compressed",
		`{\rtf`: "rich text", "\xff\xfe\x00\x00": "UTF-32", "\x00\x00\xfe\xff": "UTF-32",
	} {
		if bytes.HasPrefix(content, []byte(signature)) {
			return nil, errors.New("the file is " + kind + "; save it as UTF-8 text or CSV")
		}
	}
	if order, ok := utf16Order(content); ok {
		return encoding.UTF16(order, encoding.UseBOM).NewDecoder().Bytes(content)
	}
	return content, nil
}

// utf16Order detects UTF-16 by its byte order mark, or by the zero bytes of the first line.
func utf16Order(content []byte) (order encoding.Endianness, ok bool) {
	if bytes.HasPrefix(content, []byte("\xff\xfe")) || bytes.HasPrefix(content, []byte("\xfe\xff")) {
		return encoding.LittleEndian, true // the decoder follows the mark
	}
	if end := bytes.IndexAny(content, "\r\n"); end >= 0 {
		content = content[:min(end+len("\n\x00"), len(content))]
	}
	var zeros [2]int // at even and at odd offsets
	for i, b := range content {
		if b == 0 {
			zeros[i%2]++
		}
	}
	if zeros[0] > zeros[1] {
		return encoding.BigEndian, true
	}
	return encoding.LittleEndian, zeros[1] > 0
}

// lines yields the lines of text with their numbers. LF, CRLF and CR each end a line.
func lines(text []byte) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		number := 0
		for chunk := range bytes.Lines(text) {
			for line := range bytes.SplitSeq(bytes.TrimRight(chunk, "\r\n"), []byte("\r")) {
				number++
				if !yield(number, string(line)) {
					return
				}
			}
		}
	}
}

// unwrap removes what surrounds a line's content. It keeps tabs, which may delimit empty cells.
func unwrap(line string) string {
	line = strings.TrimFunc(line, func(r rune) bool { return r != '\t' && isPadding(r) })
	if !strings.HasPrefix(line, `"`) && !strings.HasPrefix(line, "'") {
		return line
	}
	if match := quoted.FindStringSubmatch(trim(line)); match != nil {
		return strings.ReplaceAll(match[1], `""`, `"`) + match[2]
	}
	return line
}

func trim(text string) string { return strings.TrimFunc(text, isPadding) }

func isPadding(r rune) bool { return unicode.IsSpace(r) || isInvisible(r) }

// isInvisible matches zero-width characters from web pages, and the byte order marks of concatenated files.
func isInvisible(r rune) bool { return r > unicode.MaxASCII && unicode.Is(unicode.Cf, r) }

// isFiller reports whether a trimmed line is blank, an empty row, a horizontal rule or a sep= line.
func isFiller(line string) bool {
	return strings.Trim(line, ",;|\t \"-=+") == "" || separatorHint.MatchString(line)
}

func checkFileType(firstLine string) error {
	switch {
	case markup.MatchString(firstLine):
		return errors.New("the file holds HTML or JSON; export the list as text or CSV")
	case strings.Contains(firstLine, "\x00"):
		return errors.New("the file is binary; save it as UTF-8 text")
	}
	return nil
}

// fold reduces a name to its letters and digits in lower case, so that "User Name" equals user_name.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, name)
}
