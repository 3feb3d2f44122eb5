package http1

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
)

// whitespace is what may surround a field's value (RFC 9110, section 5.6.3).
const whitespace = " \t"

// headReader reads the lines of a message's head or trailer.
type headReader struct {
	in   *bufio.Reader
	left int    // bytes that it may still read
	line []byte // the latest, without its line break

	// repaired is set if a line had to be changed or dropped, and repairedFraming if such a line gives the length.
	repaired        bool
	repairedFraming bool
}

// appendLine adds the next line to r.line. A line may end in a bare LF (RFC 9112, section 2.2).
func (r *headReader) appendLine() error {
	start := len(r.line)
	for {
		part, err := r.in.ReadSlice('\n')
		r.left -= len(part)
		if r.left < 0 {
			return ErrHeadTooLarge
		}
		r.line = append(r.line, part...)
		if err == nil {
			break
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return unexpectedEOF(err)
		}
	}
	text := bytes.TrimSuffix(r.line[start:len(r.line)-1], []byte("\r"))
	r.line = r.line[:start+len(text)]
	return nil
}

// startLine returns the first line that is not empty. Some senders end a body with an extra line break.
func (r *headReader) startLine() (string, error) {
	const typicalLine = 128
	r.line = make([]byte, 0, typicalLine)
	for len(r.line) == 0 {
		if err := r.appendLine(); err != nil {
			return "", err
		}
	}
	return string(r.line), nil
}

// fieldLine returns the next line, joined with the indented ones that continue it (RFC 9112, section 5.2).
func (r *headReader) fieldLine() (string, error) {
	r.line = r.line[:0]
	for {
		if err := r.appendLine(); err != nil {
			return "", err
		}
		if len(r.line) == 0 {
			return "", nil
		}
		next, err := r.in.Peek(1)
		if err != nil {
			return "", unexpectedEOF(err)
		}
		if next[0] != ' ' && next[0] != '\t' {
			return string(r.line), nil
		}
	}
}

// fields calls add for each field up to the empty line. label is the part of its line before the value.
func (r *headReader) fields(add func(name, label, value string)) error {
	for {
		written, err := r.fieldLine()
		if err != nil || written == "" {
			return err
		}
		line := oneLine(written)
		paddedName, rest, hasColon := strings.Cut(line, ":")
		name := strings.Trim(paddedName, whitespace)
		if !hasColon || !validName(name) {
			r.repaired = true
			continue
		}
		value := strings.TrimLeft(rest, whitespace)
		label := line[:len(line)-len(value)]
		if line != written || name != paddedName {
			r.repaired = true
			r.repairedFraming = r.repairedFraming || isFramingField(name)
			label = name + ": "
		}
		add(name, label, strings.TrimRight(value, whitespace))
	}
}

// header returns the fields under their canonical names, and their layout.
func (r *headReader) header() (http.Header, error) {
	h := http.Header{}
	// One array has room for the layout, and for the first value of each field.
	room := make([]string, 2*typicalFields)
	layout := room[:0:typicalFields]
	room = room[typicalFields:]
	err := r.fields(func(name, label, value string) {
		key := http.CanonicalHeaderKey(name)
		values := h[key]
		if values == nil && len(room) > 0 {
			values = room[:0:1]
			room = room[1:]
		}
		h[key] = append(values, value)
		layout = append(layout, label)
	})
	h[LayoutKey] = layout
	return h, err
}

func unexpectedEOF(err error) error {
	if errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}
