package robots

import (
	"bufio"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

const (
	// maxCompressedBytes ends a compressed stream that goes on without yielding any text.
	maxCompressedBytes = 2 * maxFileBytes
	// maxCodings allows for a CDN that compresses a compressed file. Each decoder takes memory.
	maxCodings = 2
)

// decode returns the text of a body with a Content-Encoding. It converts UTF-16 with a byte order mark to UTF-8.
//
// Like other HTTP clients, it ignores a name that is no compression, such as "UTF-8" or "none". But a compression that
// it cannot undo is an error, because those bytes would parse as a file without rules.
func decode(body io.Reader, encoding string) (io.Reader, error) {
	codings := 0
	for _, name := range slices.Backward(strings.Split(strings.ToLower(encoding), ",")) {
		var open func(*bufio.Reader) (io.Reader, error)
		switch strings.TrimSpace(name) {
		case "gzip", "x-gzip":
			open = openGzip
		case "deflate":
			open = openDeflate
		case "br", "zstd", "compress", "x-compress":
			return nil, ErrEncoding
		default:
			continue
		}

		codings++
		if codings > maxCodings {
			return nil, ErrEncoding
		}

		compressed := bufio.NewReader(io.LimitReader(body, maxCompressedBytes))
		if _, err := compressed.Peek(1); errors.Is(err, io.EOF) {
			return strings.NewReader(""), nil
		}
		var err error
		body, err = open(compressed)
		if err != nil {
			return nil, err
		}
	}

	return transform.NewReader(body, unicode.BOMOverride(transform.Nop)), nil
}

// openDeflate reads the zlib format that HTTP specifies, and the bare stream that some servers send instead.
func openDeflate(compressed *bufio.Reader) (io.Reader, error) {
	header, err := compressed.Peek(2)
	if err != nil {
		return nil, err
	}
	isZlib := header[0]&0x0F == 8 && binary.BigEndian.Uint16(header)%31 == 0 // RFC 1950, section 2.2
	if isZlib {
		return zlib.NewReader(compressed)
	}
	return flate.NewReader(compressed), nil
}

func openGzip(compressed *bufio.Reader) (io.Reader, error) {
	member, err := gzip.NewReader(compressed)
	if err != nil {
		return nil, err
	}
	return &gzipMembers{compressed: compressed, member: member}, nil
}

// gzipMembers reads each member of a gzip stream. Unlike gzip.Reader, it ignores other bytes after the last one, such
// as the newline that a script has printed.
type gzipMembers struct {
	compressed *bufio.Reader
	member     *gzip.Reader
}

func (g *gzipMembers) Read(p []byte) (int, error) {
	const magic = "\x1f\x8b"
	g.member.Multistream(false)
	n, err := g.member.Read(p)
	if !errors.Is(err, io.EOF) {
		return n, err
	}
	next, err := g.compressed.Peek(len(magic))
	if err != nil {
		return n, err
	}
	if string(next) != magic {
		return n, io.EOF
	}
	return n, g.member.Reset(g.compressed)
}
