package history

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"io"
	"net/http"
	"net/textproto"
	"os"
	"strconv"
	"sync"
	"time"
	"uuid"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// This file writes and reads the records of WARC 1.1 (ISO 28500). A record states its length first, so an answer that
// is too long to keep in memory is split into segments, as in section 7 of the standard.

const (
	// These fields of an answer's first record describe its request.
	keyField        = "Egressfleet-Key"
	cookiesField    = "Egressfleet-Cookies"
	validatorsField = "Egressfleet-Validators"

	recordEnd = "\r\n\r\n"
)

var errDamaged = errors.New("the saved answer is damaged")

// segment is a piece of an HTTP response.
type segment struct {
	request *Request
	origin  uuid.UUID // the ID of the first
	number  int       // from 1
	total   int64     // the length of all pieces up to this one
	isLast  bool
	block   []byte
}

// compressor turns a segment into a gzip member.
type compressor struct {
	gzip *gzip.Writer
	out  bytes.Buffer
	head []byte
}

var (
	compressors = newCompressors(gzip.BestSpeed)
	// packers are for a body that its site has compressed.
	packers = newCompressors(gzip.NoCompression)
)

func newCompressors(level int) *sync.Pool {
	return &sync.Pool{New: func() any {
		w, _ := gzip.NewWriterLevel(nil, level) // the level is valid
		return &compressor{gzip: w}
	}}
}

// record returns bytes that are valid until the next call.
func (c *compressor) record(s *segment) []byte {
	c.head = s.appendHead(c.head[:0])
	c.out.Reset()
	c.gzip.Reset(&c.out)
	_, _ = c.gzip.Write(c.head) // a bytes.Buffer does not fail
	_, _ = c.gzip.Write(s.block)
	_, _ = c.gzip.Write([]byte(recordEnd))
	_ = c.gzip.Close()
	return c.out.Bytes()
}

func (s *segment) appendHead(head []byte) []byte {
	add := func(name, value string) {
		head = append(head, name...)
		head = append(head, ": "...)
		head = append(head, value...)
		head = append(head, "\r\n"...)
	}
	urn := func(id uuid.UUID) string { return "<urn:uuid:" + id.String() + ">" }

	head = append(head, "WARC/1.1\r\n"...)
	if s.number == 1 {
		add("WARC-Type", "response")
		add("WARC-Record-ID", urn(s.origin))
		add("Content-Type", "application/http;msgtype=response")
		add(keyField, hex.EncodeToString(s.request.key[:]))
		add(cookiesField, s.request.cookies.String())
		add(validatorsField, s.request.validators)
	} else {
		add("WARC-Type", "continuation")
		add("WARC-Record-ID", urn(uuid.New()))
		add("WARC-Segment-Origin-ID", urn(s.origin))
	}
	if s.number > 1 || !s.isLast {
		add("WARC-Segment-Number", strconv.Itoa(s.number))
	}
	if s.number > 1 && s.isLast {
		add("WARC-Segment-Total-Length", strconv.FormatInt(s.total, 10))
	}
	add("WARC-Date", time.Now().UTC().Format(time.RFC3339))
	add("WARC-Target-URI", s.request.url)
	add("Content-Length", strconv.Itoa(len(s.block)))
	return append(head, "\r\n"...)
}

// answerReader reads the segments of one answer as an HTTP response.
type answerReader struct {
	stored   *bufio.Reader
	gzip     gzip.Reader
	records  *bufio.Reader // reads gzip
	response *bufio.Reader // reads the answerReader itself
	left     int64         // of the current segment
	ownFile  *os.File      // nil unless the answer has one
}

var answerReaders = sync.Pool{New: func() any {
	const readSize = 32 << 10
	return &answerReader{
		stored: bufio.NewReaderSize(nil, readSize), records: bufio.NewReader(nil), response: bufio.NewReader(nil),
	}
}}

// answer is a saved response, with the parts of its request that are not in the key.
type answer struct {
	*http.Response
	cookies    cookies
	validators string
}

// openAnswer fails unless the entry is intact, and its request had the key of r.
func openAnswer(src source, e *entry, r *Request) (_ *answer, err error) {
	a, _ := answerReaders.Get().(*answerReader)
	defer func() {
		if err != nil {
			a.release()
		}
	}()
	if err := a.openChecked(src, e); err != nil {
		return nil, err
	}

	fields, err := a.nextSegment()
	if err != nil {
		return nil, err
	}
	if fields.Get(keyField) != hex.EncodeToString(r.key[:]) {
		return nil, errDamaged
	}
	a.response.Reset(a)
	//nolint:bodyclose // the caller closes it
	resp, err := http1.ReadResponse(a.response, &http.Request{Method: r.method}, new(http1.InterimBudget))
	if err != nil {
		return nil, err
	}
	resp.Body = &answerBody{Reader: resp.Body, answer: a}
	sent := parseCookies(fields[cookiesField])
	return &answer{Response: resp, cookies: sent, validators: fields.Get(validatorsField)}, nil
}

// openChecked first reads all of the answer. gzip would notice damage too, but only after the client had got a part.
func (a *answerReader) openChecked(src source, e *entry) (err error) {
	const unlimited = 1 << 62
	stored := io.NewSectionReader(src.records, int64(e.place), int64(e.size)) //nolint:gosec // damage fails below
	if e.size == 0 {
		a.ownFile, err = os.Open(ownFile(src.name, e.place))
		if err != nil {
			return err
		}
		stored = io.NewSectionReader(a.ownFile, 0, unlimited)
	}

	checksum := crc32.NewIEEE()
	a.stored.Reset(stored)
	if _, err := a.stored.WriteTo(checksum); err != nil {
		return err
	}
	if checksum.Sum32() != e.checksum {
		return errDamaged
	}

	if _, err := stored.Seek(0, io.SeekStart); err != nil {
		return err
	}
	a.stored.Reset(stored)
	a.records.Reset(&a.gzip)
	return a.gzip.Reset(a.stored)
}

// nextSegment reads the head of a record. It returns io.EOF after the last one.
func (a *answerReader) nextSegment() (textproto.MIMEHeader, error) {
	text := textproto.NewReader(a.records)
	for version := ""; version == ""; { // empty lines end the previous record
		var err error
		version, err = text.ReadLine()
		if err != nil {
			return nil, err
		}
	}
	fields, err := text.ReadMIMEHeader()
	if err == nil {
		a.left, err = strconv.ParseInt(fields.Get("Content-Length"), 10, 64)
	}
	if err != nil {
		return nil, errDamaged
	}
	return fields, nil
}

func (a *answerReader) Read(p []byte) (int, error) {
	for a.left <= 0 {
		if _, err := a.nextSegment(); err != nil {
			return 0, err
		}
	}
	n, err := a.records.Read(p[:min(int64(len(p)), a.left)])
	a.left -= int64(n)
	if errors.Is(err, io.EOF) { // which would pass for the end of a body without a length
		err = errDamaged
	}
	return n, err
}

func (a *answerReader) release() {
	if a.ownFile != nil {
		_ = a.ownFile.Close()
		a.ownFile = nil
	}
	answerReaders.Put(a)
}

// answerBody must not be read during or after Close.
type answerBody struct {
	io.Reader
	answer *answerReader
}

func (b *answerBody) Close() error {
	if b.answer != nil {
		b.answer.release()
		b.answer = nil
	}
	return nil
}
