package history

import (
	"bufio"
	"bytes"
	"errors"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"
	"uuid"

	"github.com/egressfleet/egressfleet/internal/http1"
)

// segmentBytes is about the most memory that an answer takes while it is saved.
const segmentBytes = 128 << 10

// Saving copies a response to the history while its client reads it.
type Saving struct {
	io.ReadCloser // the site's body

	store       *store
	compressors *sync.Pool
	changes     []cookieID
	trailer     *http.Header // which net/http may set after the body
	length      int64        // of the body, or -1

	buffer  *segmentBuffer // nil once saving has ended
	segment segment
	entry   entry
	read    int64
	hasEnd  bool     // the body has returned io.EOF
	ownFile *os.File // nil until the answer outgrows a segment
}

type segmentBuffer struct {
	bytes.Buffer
	head *bufio.Writer
}

var segmentBuffers = sync.Pool{New: func() any {
	b := new(segmentBuffer)
	b.head = bufio.NewWriter(&b.Buffer)
	return b
}}

// Save replaces the body of a site's answer to r. It returns nil if the answer cannot be saved. Otherwise the caller
// must call End once nothing reads the body any more.
func (h *History) Save(r *Request, resp *http.Response) *Saving {
	set := resp.Cookies()
	if len(set) > 0 {
		h.mu.Lock()
		h.sessions.noteCookies(r, set)
		h.mu.Unlock()
	}

	codings := http1.Elements(resp.Header["Transfer-Encoding"])
	isStillCoded := len(codings) > 0 && !slices.Equal(codings, []string{"chunked"})
	isUpgrade := resp.StatusCode == http.StatusSwitchingProtocols
	if !r.isComparable() || isStillCoded || isUpgrade || h.store.hasStopped() {
		return nil
	}

	s := &Saving{
		ReadCloser:  resp.Body,
		store:       h.store,
		compressors: compressors,
		changes:     changesBy(r, resp.StatusCode, set, time.Now()),
		trailer:     &resp.Trailer,
		length:      resp.ContentLength,
		segment:     segment{request: r, origin: uuid.New()},
		entry:       entry{key: r.key.short(), site: r.site, session: r.session, kind: r.kind},
	}
	if r.kind == kindPage && r.cookies.areEndedBy(set, time.Now()) {
		s.entry.kind = kindForm
	}
	if resp.Header.Get("Content-Encoding") != "" {
		s.compressors = packers
	}
	if !http1.HasBody(r.method, resp.StatusCode) {
		s.length = 0
	}

	header := maps.Clone(resp.Header)
	delete(header, "Transfer-Encoding") // the body is saved without its chunks, and ends with its record
	s.buffer, _ = segmentBuffers.Get().(*segmentBuffer)
	http1.WriteResponseHead(s.buffer.head, &http.Request{ProtoMajor: 1, ProtoMinor: 1}, resp.Status, header)
	_ = s.buffer.head.Flush() // a bytes.Buffer does not fail
	resp.Body = s
	return s
}

func (s *Saving) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if s.buffer == nil {
		return n, err
	}
	s.read += int64(n)
	s.hasEnd = errors.Is(err, io.EOF)
	s.entry.body = crc32.Update(s.entry.body, crc32.IEEETable, p[:n])
	_, _ = s.buffer.Write(p[:n]) // a bytes.Buffer does not fail
	if s.buffer.Len() >= segmentBytes {
		if err := s.writeSegment(); err != nil {
			s.store.stop(err)
			s.release()
		}
	}
	return n, err
}

// End keeps the answer if all of it has been read. It does nothing if s is nil.
func (s *Saving) End() (isSaved bool) {
	if s == nil || s.buffer == nil {
		return false
	}
	defer s.release()
	isWhole := s.hasEnd || s.read == s.length
	if !isWhole || len(*s.trailer) > 0 { // a record has no place for a trailer
		return false
	}
	s.segment.isLast = true
	if err := s.writeSegment(); err != nil {
		s.store.stop(err)
		return false
	}
	return true
}

// writeSegment empties the buffer. After the last segment, it enters the answer in the index.
func (s *Saving) writeSegment() (err error) {
	s.segment.number++
	s.segment.block = s.buffer.Bytes()
	s.segment.total += int64(s.buffer.Len())
	c, _ := s.compressors.Get().(*compressor)
	defer s.compressors.Put(c)
	record := c.record(&s.segment)
	if len(record) >= len(s.segment.block) { // so it is an archive or a video, and the rest will not shrink either
		s.compressors = packers
	}
	s.buffer.Reset()
	s.entry.checksum = crc32.Update(s.entry.checksum, crc32.IEEETable, record)

	if err := s.store.reserve(len(record)); err != nil {
		return err
	}
	if s.segment.number == 1 && s.segment.isLast {
		return s.store.add(&s.entry, s.changes, record)
	}

	if s.ownFile == nil {
		s.ownFile, s.entry.place, err = s.store.createPart()
		if err != nil {
			return err
		}
	}
	if _, err := s.ownFile.Write(record); err != nil || !s.segment.isLast {
		return err
	}
	if err := s.store.completePart(s.ownFile); err != nil {
		return err
	}
	s.ownFile = nil
	return s.store.add(&s.entry, s.changes, nil)
}

// release deletes what there is of an answer that has not been kept.
func (s *Saving) release() {
	if s.ownFile != nil {
		_ = s.ownFile.Close()
		_ = os.Remove(s.ownFile.Name())
	}
	s.buffer.Reset()
	segmentBuffers.Put(s.buffer)
	s.buffer = nil
}
