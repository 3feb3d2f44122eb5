package image_test

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/egressfleet/egressfleet/providers/kvm/image"
)

// origin is an HTTP server for one file, with fault injection.
type origin struct {
	mu            sync.Mutex
	content       []byte
	etag          string
	abortAfter    []int // byte counts at which successive responses are aborted
	noRange       bool  // ignore Range headers
	chunked       bool  // omit Content-Length
	status        int   // if set, returned instead of the file
	afterResponse func()
	requests      []string
	*httptest.Server
}

func newOrigin(t *testing.T, content []byte) *origin {
	t.Helper()
	o := &origin{content: content, etag: `"one"`}
	o.Server = httptest.NewServer(http.HandlerFunc(o.serve))
	t.Cleanup(o.Close)
	return o
}

// response is a snapshot of the origin's settings for one request.
type response struct {
	content, rest    []byte
	etag             string
	from, abortAfter int
	status           int
	chunked, partial bool
	afterResponse    func()
}

func (o *origin) nextResponse(r *http.Request) response {
	o.mu.Lock()
	defer o.mu.Unlock()
	resp := response{
		content: o.content, etag: o.etag, abortAfter: -1, status: o.status,
		chunked: o.chunked, afterResponse: o.afterResponse,
	}
	if len(o.abortAfter) > 0 {
		resp.abortAfter, o.abortAfter = o.abortAfter[0], o.abortAfter[1:]
	}
	o.requests = append(o.requests, strings.TrimSpace(r.Header.Get("Range")+" "+r.Header.Get("If-Range")))
	_, err := fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &resp.from)
	if ifRange := r.Header.Get("If-Range"); err != nil || o.noRange || ifRange != "" && ifRange != o.etag {
		resp.from = 0
	}
	resp.partial = resp.from > 0
	if resp.status == 0 && resp.partial && resp.from >= len(resp.content) {
		resp.status = http.StatusRequestedRangeNotSatisfiable
	}
	resp.rest = resp.content[min(resp.from, len(resp.content)):]
	return resp
}

func (o *origin) serve(w http.ResponseWriter, r *http.Request) {
	resp := o.nextResponse(r)
	if resp.afterResponse != nil {
		defer resp.afterResponse()
	}
	if resp.status != 0 {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes */%d", len(resp.content)))
		w.WriteHeader(resp.status)
		return
	}
	resp.write(w)
}

func (resp response) write(w http.ResponseWriter) {
	if resp.etag != "" {
		w.Header().Set("ETag", resp.etag)
	}
	if !resp.chunked {
		w.Header().Set("Content-Length", fmt.Sprint(len(resp.rest)))
	}
	if resp.partial {
		w.Header().Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", resp.from, len(resp.content)-1, len(resp.content)))
		w.WriteHeader(http.StatusPartialContent)
	}
	if resp.abortAfter >= 0 && resp.abortAfter < len(resp.rest) {
		_, _ = w.Write(resp.rest[:resp.abortAfter])
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	}
	_, _ = w.Write(resp.rest)
	_ = http.NewResponseController(w).Flush()
}

func (o *origin) ranges() []string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.requests
}

// entry returns an Entry for the current content.
func (o *origin) entry() image.Entry { return entryOf(o.URL+"/debian-12.qcow2", o.content) }

func entryOf(url string, content []byte) image.Entry {
	return image.Entry{Name: "debian-12", URL: url, SHA256: digest(content), Format: image.FormatQCOW2}
}

func digest(content []byte) string {
	sum := sha256.Sum256(content)
	return hex.EncodeToString(sum[:])
}

// randomBytes returns deterministic pseudo-random content.
func randomBytes(seed uint64, size int) []byte {
	random := rand.NewChaCha8([32]byte{byte(seed)})
	content := make([]byte, size)
	_, _ = random.Read(content)
	return content
}
