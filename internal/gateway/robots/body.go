package robots

import (
	"bytes"
	"context"
	"errors"
	"io"
)

const (
	// maxFileBytes is how much of a file is read. RFC 9309, section 2.5, asks for at least 500 KiB.
	maxFileBytes = 512 << 10

	// A request's share of the gateway's memory has room for smallFileBytes. Thousands of requests can each be
	// fetching a file, so only maxLargeFiles of them may read further at a time.
	smallFileBytes = 32 << 10
	maxLargeFiles  = 16
)

// The errors of Reader.Read, besides those of the body.
var (
	ErrEncoding = errors.New("the file has an unsupported or invalid Content-Encoding")
	ErrBusy     = errors.New("too many large files are being read")
)

// Reader reads the bodies of responses in bounded memory. It is safe for concurrent use.
type Reader struct {
	largeFiles chan struct{}
}

// NewReader returns a Reader.
func NewReader() *Reader { return &Reader{largeFiles: make(chan struct{}, maxLargeFiles)} }

// Read parses a body with the given Content-Encoding for an agent. Reading the body must fail once ctx is done.
func (r *Reader) Read(ctx context.Context, body io.Reader, encoding, agent string) (*File, error) {
	source := &watchedReader{Reader: body}
	text, err := decode(source, encoding)
	if err != nil {
		return nil, source.explain()
	}
	var content bytes.Buffer
	if _, err := content.ReadFrom(io.LimitReader(text, smallFileBytes)); err != nil {
		return nil, source.explain()
	}
	if content.Len() < smallFileBytes {
		return Parse(content.String(), agent), nil
	}

	select {
	case r.largeFiles <- struct{}{}:
		defer func() { <-r.largeFiles }()
	case <-ctx.Done():
		return nil, ErrBusy
	}
	if _, err := content.ReadFrom(io.LimitReader(text, maxFileBytes+1-smallFileBytes)); err != nil {
		return nil, source.explain()
	}
	if content.Len() > maxFileBytes { // a line that is cut short would match more than the site meant
		content.Truncate(bytes.LastIndexAny(content.Bytes(), "\r\n") + 1)
	}
	return Parse(content.String(), agent), nil
}

// watchedReader tells a failure of the connection from one of decoding, which gzip reports alike.
type watchedReader struct {
	io.Reader
	failure error
}

func (w *watchedReader) Read(p []byte) (int, error) {
	n, err := w.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		w.failure = err
	}
	return n, err
}

func (w *watchedReader) explain() error {
	if w.failure != nil {
		return w.failure
	}
	return ErrEncoding
}
