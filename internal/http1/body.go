package http1

import (
	"bufio"
	"io"
	"maps"
	"net/http"
	"strconv"
)

// lengthReader reads a body of known length. It returns io.EOF together with the last bytes, so that its caller
// can free the connection before it passes them on.
type lengthReader struct {
	in   io.Reader
	left int64
}

func (r *lengthReader) Read(p []byte) (int, error) {
	if r.left == 0 {
		return 0, io.EOF
	}
	n, err := r.in.Read(p[:min(int64(len(p)), r.left)])
	r.left -= int64(n)
	if r.left == 0 {
		return n, io.EOF
	}
	return n, unexpectedEOF(err)
}

// BodyWriter frames a body, and keeps it to the announced length.
type BodyWriter struct {
	out  *bufio.Writer
	left int64 // -1 for chunks
}

// NewBodyWriter returns a writer for a body of the given length, or in chunks if that is -1.
func NewBodyWriter(out *bufio.Writer, length int64) *BodyWriter {
	return &BodyWriter{out: out, left: length}
}

func (w *BodyWriter) Write(p []byte) (int, error) {
	switch {
	case len(p) == 0: // an empty chunk would end the body
		return 0, nil
	case w.left < 0:
		writeLine(w.out, strconv.FormatInt(int64(len(p)), 16))
		n, err := w.out.Write(p)
		writeLine(w.out)
		return n, err
	case int64(len(p)) > w.left:
		return 0, http.ErrContentLength
	default:
		w.left -= int64(len(p))
		return w.out.Write(p)
	}
}

// IsComplete reports whether the body has reached its announced length.
func (w *BodyWriter) IsComplete() bool { return w.left == 0 }

// End completes the body, or fails if it is too short. Only chunks can be followed by a trailer.
func (w *BodyWriter) End(trailer http.Header) error {
	if w.left > 0 {
		return io.ErrUnexpectedEOF
	}
	if w.left < 0 {
		writeLine(w.out, "0")
		writeFields(w.out, maps.Clone(trailer))
	}
	return nil
}
