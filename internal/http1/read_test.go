package http1

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// In these tests, | stands for CRLF.
const (
	ok        = "HTTP/1.1 200 OK|"
	post      = "POST / HTTP/1.1|Host: a|"
	sized     = "Content-Length: 4||page"
	inChunks  = "Transfer-Encoding: chunked|"
	chunks    = "|4|page|0||"
	following = "NEXT"
)

func wire(text string) string { return strings.ReplaceAll(text, "|", "\r\n") }

func reader(text string) *bufio.Reader { return bufio.NewReader(strings.NewReader(wire(text))) }

func written(write func(*bufio.Writer)) string {
	var text strings.Builder
	w := bufio.NewWriter(&text)
	write(w)
	_ = w.Flush()
	return strings.ReplaceAll(text.String(), "\r\n", "|")
}

// acceptedResponses all have the body "page". head is what is passed on.
var acceptedResponses = []struct {
	text, head string
	reusable   bool
}{
	{ok + "b: 1|A:2|B:\t3 |" + sized, ok + "b: 1|A:2|B:\t3|Content-Length: 4||", true},
	{"||http/1.1  200\n" + sized, "HTTP/1.1 200 |Content-Length: 4||", true},
	{"\ufeffHTTP/2 200OK|" + sized, ok + "Content-Length: 4||", true},
	{ok + "X(y): a\x01b|A: b| c|" + sized, ok + "X(y): a\x01b|A: b c|Content-Length: 4||", true},
	{"HTTP/1.0 200 OK|Connection: keep-alive|" + sized, ok + "Connection: keep-alive|Content-Length: 4||", true},
	{ok + inChunks + "|1;a=b|p|003 |age|0|x: 1||", ok + inChunks + "|", true},
	{ok + "Transfer-Encoding: gzip, chunked|" + chunks, ok + "Transfer-Encoding: gzip, chunked||", true},

	{"HTTP/1.0 200 OK|" + sized, ok + "Content-Length: 4||", false},
	{ok + "Connection: a, Close|" + sized, ok + "Connection: a, Close|Content-Length: 4||", false},
	{ok + ": x|nonsense|a b: c|" + sized, ok + "Content-Length: 4||", false},
	{ok + " A : b|" + sized, ok + "A: b|Content-Length: 4||", false},
	{ok + "A: b\rContent-Length: 1\x00|" + sized, ok + "A: b Content-Length: 1|Content-Length: 4||", false},
	{ok + "Content-Length: 4, 4|" + sized, ok + "Content-Length: 4||", false},
	{ok + "Content-Length : 4||page", ok + "Content-Length: 4||", false},
	{ok + "Transfer-Encoding: identity|" + sized, ok + "Content-Length: 4||", false},
	{ok + inChunks + inChunks + chunks, ok + inChunks + "|", false},
	{ok + "Content-Length: 1|" + inChunks + chunks, ok + inChunks + "|", false},
	{"HTTP/1.0 200 OK|Connection:keep-alive|" + inChunks + chunks, ok + "Connection:keep-alive|" + inChunks + "|", false},
	{ok + "Content-Length: x|" + inChunks + chunks, ok + inChunks + "|", false},
	{ok + inChunks + "|4\npage\n0\n\n", ok + inChunks + "|", false},
	{ok + inChunks + "|4|page|0|nonsense||", ok + inChunks + "|", false},
}

var acceptsGzip = &http.Request{Method: http.MethodGet, Header: http.Header{"Te": {"gzip;q=0.3"}}}

func TestReadResponse_AcceptsWhatBrowsersDo(t *testing.T) {
	for _, c := range acceptedResponses {
		for _, in := range []*bufio.Reader{
			reader(c.text + following), bufio.NewReader(iotest.OneByteReader(reader(c.text + following))),
		} {
			res, err := ReadResponse(in, acceptsGzip, new(InterimBudget))
			require.NoError(t, err, c.text)
			require.NoError(t, iotest.TestReader(res.Body, []byte("page")), c.text)
			assert.NoError(t, iotest.TestReader(in, []byte(following)), c.text)
			assert.Equal(t, c.reusable, !res.Close, c.text)
			assert.Equal(t, c.head, written(func(w *bufio.Writer) { WriteResponseHead(w, acceptsGzip, res.Status, res.Header) }))
		}
	}
}

func TestReadResponse_EndsWithTheConnection(t *testing.T) {
	for text, want := range map[string]string{
		ok + "|page": "page", ok + inChunks + "|4|page|0|": "page", "HTTP/1.1 204 No Content|" + sized: "",
	} {
		res, err := ReadResponse(reader(text), acceptsGzip, new(InterimBudget))
		require.NoError(t, err)
		body, err := io.ReadAll(res.Body)
		require.NoError(t, err)
		assert.Equal(t, want, string(body))
		assert.True(t, res.Close, text)
	}
}

// badFraming is refused after the first line of a request or a response.
var badFraming = map[string]error{
	"Content-Length: 5|" + sized:                 errLength,
	"Content-Length: 4, 5||page":                 errLength,
	"Content-Length: +4||page":                   errLength,
	"Content-Length: -1||page":                   errLength,
	"Content-Length:||page":                      errLength,
	"Content-Length: 9223372036854775808||page":  errLength,
	"Transfer-Encoding: gzip|" + sized:           ErrTransferCoding,
	"Transfer-Encoding: br, chunked|" + chunks:   ErrTransferCoding,
	"Transfer-Encoding: chunked, gzip|" + chunks: ErrTransferCoding,
	"Transfer-Encoding: chun\u212aed|" + chunks:  ErrTransferCoding,
	"Transfer-Encoding: \vchunked|" + chunks:     ErrTransferCoding,
	inChunks + "|3|page|0||":                     errChunk,
	inChunks + "|0x4|page|0||":                   errChunk,
	inChunks + "||4|page|0||":                    errChunk,
	inChunks + "|4;a\npage|0||":                  errChunk,
	inChunks + "|4;\ra|page|0||":                 errChunk,
	inChunks + "|ffffffffffffffff|":              errChunk,
	inChunks + "|4|page|":                        io.ErrUnexpectedEOF,
	inChunks + "|4|page|0|X-Sum: 1":              io.ErrUnexpectedEOF,
	"Content-Length: 5||page":                    io.ErrUnexpectedEOF,
	"Content-Length: 0|":                         io.ErrUnexpectedEOF,
}

func requestError(text string) error {
	req, err := ReadRequest(reader(text), 1<<10)
	if err == nil {
		_, err = io.ReadAll(req.Body)
	}
	return err
}

func responseError(text string) error {
	res, err := ReadResponse(reader(text), acceptsGzip, new(InterimBudget))
	if err == nil {
		_, err = io.ReadAll(res.Body)
	}
	return err
}

func TestRead_RefusesBadFraming(t *testing.T) {
	for text, want := range badFraming {
		assert.ErrorIs(t, requestError(post+text), want, text)
		assert.ErrorIs(t, responseError(ok+text), want, text)
	}
}

func TestRead_IsBounded(t *testing.T) {
	for text, want := range map[string]error{
		strings.Repeat("a", MaxResponseHead):                                     ErrHeadTooLarge,
		strings.Repeat("a: b|", MaxResponseHead):                                 ErrHeadTooLarge,
		inChunks + "|0|" + strings.Repeat("a: b|", maxTrailer):                   ErrHeadTooLarge,
		inChunks + "|1;" + strings.Repeat("a", 5000):                             errChunk,
		inChunks + "|" + strings.Repeat("1;"+strings.Repeat("a", 4000)+"|a|", 5): errChunk,
	} {
		assert.ErrorIs(t, requestError(post+text), want)
		assert.ErrorIs(t, responseError(ok+text), want)
	}
}

func TestReadResponse_Refuses(t *testing.T) {
	for text, want := range map[string]error{
		"page" + ok + sized:                                       errStatusLine,
		"HTTP/1.1 099 Low|" + sized:                               errStatusLine,
		"HTTP/1.1 2000|" + sized:                                  errStatusLine,
		"\x00\x00\x00\x04":                                        ErrNotHTTP1,
		ok + "Transfer-Encoding : chunked|" + sized:               errAmbiguous,
		"HTTP/1.0 200 OK|Content-Length: 14|" + inChunks + chunks: errAmbiguous,
	} {
		assert.ErrorIs(t, responseError(text), want, text)
	}
}

func TestReadRequest_Refuses(t *testing.T) {
	for text, want := range map[string]error{
		"GET /a b HTTP/1.1|Host: a||":          errRequestLine,
		"GET /\r HTTP/1.1|Host: a||":           errRequestLine,
		"G(T / HTTP/1.1|Host: a||":             errRequestLine,
		"PRI * HTTP/2.0||":                     ErrVersion,
		"GET / HTTP/1.1||":                     errHost,
		"GET / HTTP/1.1|Host: a/b||":           errHost,
		post + "Host: b||":                     errHost,
		post + "nonsense||":                    errField,
		post + "Content-Length : 4||page":      errField,
		post + "A: b\rContent-Length: 4||page": errField,
		post + inChunks + inChunks + chunks:    ErrTransferCoding,
		"POST / HTTP/1.0|" + inChunks + chunks: errAmbiguous,
		post + inChunks + "|4\npage\n0\n\n":    errChunk,
	} {
		assert.ErrorIs(t, requestError(text), want, text)
	}
}

func TestReadRequest_WithLengthAndChunksIsTheLast(t *testing.T) {
	req, err := ReadRequest(reader(post+"Content-Length: 1|"+inChunks+"|0|Content-Length: 9|x-sum: 1||"), 1<<10)
	require.NoError(t, err)
	assert.True(t, req.Close)
	assert.Equal(t, post+inChunks+"|",
		written(func(w *bufio.Writer) { require.NoError(t, WriteRequestHead(w, req, "/")) }))
	_, err = io.ReadAll(req.Body)
	require.NoError(t, err)
	assert.Equal(t, http.Header{"x-sum": {"1"}}, req.Trailer)
}

func TestRead_AcceptsALongBodyOfSmallSignedChunks(t *testing.T) {
	chunk := "1;chunk-signature=" + strings.Repeat("f", 64) + "|a|"
	text := inChunks + "|" + strings.Repeat(chunk, maxOverhead) + "0||"
	assert.NoError(t, requestError(post+text))
	assert.NoError(t, responseError(ok+text))
}

func TestReadResponse_WithoutABodyLosesMisleadingFraming(t *testing.T) {
	for _, status := range []string{"HTTP/1.1 204 A|", "HTTP/1.1 304 A|"} {
		for _, fields := range []string{inChunks, "Content-Length: 0|Content-Length: 9|"} {
			res, err := ReadResponse(reader(status+fields+"|"), acceptsGzip, new(InterimBudget))
			require.NoError(t, err)
			assert.True(t, res.Close)
			assert.Equal(t, status+"|",
				written(func(w *bufio.Writer) { WriteResponseHead(w, acceptsGzip, res.Status, res.Header) }))
		}
	}
}
