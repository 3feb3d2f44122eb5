package http1

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"net/http"
	"strconv"
)

const (
	maxTrailer = 64 << 10
	// The lines between chunks count as traffic nowhere, so they may not be much longer than the data. Each chunk
	// may have freeOverhead, enough for a signature, and the whole body maxOverhead more.
	freeOverhead = 128
	maxOverhead  = 16 << 10
)

// chunkReader decodes a chunked body (RFC 9112, section 7.1). Unlike that of net/http, it returns the part of a chunk
// that has arrived.
type chunkReader struct {
	in      *bufio.Reader
	trailer http.Header // gets the fields under the names as written
	// repaired is set at a harmless mistake. If it is nil, every mistake is an error.
	repaired *bool

	next     chunkPart
	left     int64 // of the current chunk's data
	overhead int64
	err      error
}

type chunkPart int

const (
	partSize chunkPart = iota
	partData
	partDataEnd // the line break after the data
	partTrailer
)

func (r *chunkReader) Read(p []byte) (n int, _ error) {
	for r.err == nil && n < len(p) {
		if n > 0 && !r.nextHasArrived() {
			break
		}
		switch r.next {
		case partSize:
			r.err = r.readSize()
		case partData:
			var read int
			read, r.err = r.readData(p[n:])
			n += read
		case partDataEnd:
			r.err = r.readDataEnd()
		case partTrailer:
			r.err = r.readTrailer()
		}
	}
	return n, r.err
}

// nextHasArrived reports whether reading the next part is sure not to block.
func (r *chunkReader) nextHasArrived() bool {
	buffered, _ := r.in.Peek(r.in.Buffered())
	switch r.next {
	case partData:
		return len(buffered) > 0
	case partTrailer:
		return bytes.HasPrefix(buffered, []byte("\r\n"))
	default:
		return bytes.IndexByte(buffered, '\n') >= 0
	}
}

func (r *chunkReader) readSize() error {
	line, err := r.readLine()
	if err != nil {
		return err
	}
	digits, _, _ := bytes.Cut(line, []byte(";"))
	size, err := strconv.ParseUint(string(bytes.TrimRight(digits, whitespace)), 16, 62)
	if err != nil {
		return errChunk
	}
	r.left = int64(size)
	r.overhead = max(r.overhead+int64(len(line))-freeOverhead-r.left, 0)
	if r.overhead > maxOverhead {
		return errChunk
	}
	r.next = partData
	if size == 0 {
		r.next = partTrailer
	}
	return nil
}

func (r *chunkReader) readData(p []byte) (int, error) {
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	if r.left == 0 {
		r.next = partDataEnd
	}
	return n, unexpectedEOF(err)
}

func (r *chunkReader) readDataEnd() error {
	line, err := r.readLine()
	if err == nil && len(line) > 0 {
		return errChunk
	}
	r.next = partSize
	return err
}

// readTrailer returns io.EOF if the body is complete.
func (r *chunkReader) readTrailer() error {
	head := headReader{in: r.in, left: maxTrailer}
	err := head.fields(func(name, _, value string) {
		if !isFramingField(name) {
			r.trailer[name] = append(r.trailer[name], value)
		}
	})
	closedAfterLastChunk := errors.Is(err, io.ErrUnexpectedEOF) && head.left == maxTrailer
	if closedAfterLastChunk || (err == nil && head.repaired) {
		err = r.tolerate()
	}
	return cmp.Or(err, io.EOF)
}

// readLine returns a line without its line break. The result is valid until the next read.
func (r *chunkReader) readLine() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, errChunk
	}
	if err != nil {
		return nil, unexpectedEOF(err)
	}
	line, hasCR := bytes.CutSuffix(line[:len(line)-1], []byte("\r"))
	switch {
	case bytes.IndexByte(line, '\r') >= 0:
		return nil, errChunk
	case hasCR:
		return line, nil
	case bytes.IndexByte(line, ';') >= 0: // parsers disagree on whether a bare LF ends an extension
		return nil, errChunk
	default:
		return line, r.tolerate()
	}
}

func (r *chunkReader) tolerate() error {
	if r.repaired == nil {
		return errChunk
	}
	*r.repaired = true
	return nil
}
