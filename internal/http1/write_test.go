package http1

import (
	"bufio"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestWriteRequestHead_KeepsTheLayoutThroughEdits(t *testing.T) {
	req, err := ReadRequest(reader("GET http://b/ HTTP/1.0|z:1|secret: 2|HOST: a|y: 3||"), 1<<10)
	require.NoError(t, err)
	req.Header.Del("Secret")
	req.Header.Set("Z", "4")
	req.Header.Set("A", "5\r\nB: 6")
	for range 2 {
		assert.Equal(t, "GET / HTTP/1.0|z:4|HOST: b|y: 3|A: 5  B: 6||",
			written(func(w *bufio.Writer) { require.NoError(t, WriteRequestHead(w, req, "/")) }))
	}
	assert.ErrorIs(t, WriteRequestHead(bufio.NewWriter(io.Discard), req, "/ HTTP/1.1\r\n"), errRequestLine)
}

// An HTTP/2 client can announce any length, whatever it sends.
func TestWriteRequestHead_AnnouncesTheRealLength(t *testing.T) {
	for length, want := range map[int64]string{-1: inChunks, 0: "Content-Length: 0|", 4: "Content-Length: 4|"} {
		for _, claimed := range [][]string{nil, {"9"}, {"4", "9"}, {"x"}} {
			req := httptest.NewRequest(http.MethodPost, "http://a/", nil)
			req.ContentLength = length
			req.Header["Content-Length"] = claimed
			assert.Equal(t, post+want+"|", written(func(w *bufio.Writer) { require.NoError(t, WriteRequestHead(w, req, "/")) }))
		}
	}
}

func TestBodyWriter_KeepsToTheLength(t *testing.T) {
	w := NewBodyWriter(bufio.NewWriter(io.Discard), 3)
	_, err := io.WriteString(w, "page")
	assert.ErrorIs(t, err, http.ErrContentLength)
	assert.ErrorIs(t, w.End(nil), io.ErrUnexpectedEOF)
}
