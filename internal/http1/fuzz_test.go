package http1

import (
	"bufio"
	"errors"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// ending is a message's body, and what follows it on the connection.
type ending struct{ body, rest string }

func readEnding(body io.Reader, in *bufio.Reader) (ending, error) {
	content, err := io.ReadAll(body)
	rest, _ := io.ReadAll(in)
	return ending{string(content), string(rest)}, err
}

func rawReader(text string) *bufio.Reader { return bufio.NewReader(strings.NewReader(text)) }

// keepFraming removes the other fields, some of which net/http would refuse.
func keepFraming(h http.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool { return name != LayoutKey && !isFramingField(name) })
}

// passOn returns a reader for a message as a proxy would write it, and for something after it.
func passOn(t *testing.T, head func(*bufio.Writer), length int64, body string) *bufio.Reader {
	var text strings.Builder
	w := bufio.NewWriter(&text)
	head(w)
	framed := NewBodyWriter(w, length)
	_, err := io.WriteString(framed, body)
	require.NoError(t, errors.Join(err, framed.End(nil), w.Flush()))
	return rawReader(text.String() + following)
}

func FuzzReadRequest(f *testing.F) {
	for _, text := range append(slices.Collect(maps.Keys(badFraming)), "|", sized, inChunks+chunks, "a:| b|"+sized) {
		f.Add(wire(post + text + following))
	}
	f.Fuzz(func(t *testing.T, text string) {
		theirEnding := func(in *bufio.Reader) (ending, error) {
			req, err := http.ReadRequest(in)
			if err != nil {
				return ending{}, err
			}
			return readEnding(req.Body, in)
		}
		in := rawReader(text)
		req, err := ReadRequest(in, 1<<20)
		if err != nil {
			return
		}
		ours, err := readEnding(req.Body, in)
		if err != nil {
			return
		}
		if theirs, err := theirEnding(rawReader(text)); err == nil {
			require.Equal(t, theirs, ours)
		}

		req.Host = "a"
		keepFraming(req.Header)
		head := func(w *bufio.Writer) { require.NoError(t, WriteRequestHead(w, req, "/")) }
		passed, err := theirEnding(passOn(t, head, req.ContentLength, ours.body))
		require.NoError(t, err)
		require.Equal(t, ending{ours.body, following}, passed)
	})
}

// ignoresFraming reports whether net/http has ignored a field that ReadResponse deliberately obeys: one with a space
// before its colon (RFC 9112, section 5.1), or chunks in HTTP/1.0.
func ignoresFraming(theirs, ours *http.Response) bool {
	for name := range theirs.Header {
		if trimmed := strings.TrimSpace(name); trimmed != name && isFramingField(trimmed) {
			return true
		}
	}
	return !theirs.ProtoAtLeast(1, 1) && ours.Header[transferEncoding] != nil
}

func FuzzReadResponse(f *testing.F) {
	for text := range badFraming {
		f.Add(wire(ok+text+following), false)
	}
	for _, c := range acceptedResponses {
		f.Add(wire(c.text+following), false)
		f.Add(wire(c.text+following), true)
	}
	f.Fuzz(func(t *testing.T, text string, isHEAD bool) {
		req := &http.Request{Method: http.MethodGet}
		if isHEAD {
			req.Method = http.MethodHead
		}
		in := rawReader(text)
		res, err := ReadResponse(in, req, new(InterimBudget))
		if err != nil {
			return
		}
		ours, err := readEnding(res.Body, in)
		if err != nil {
			return
		}
		in = rawReader(text)
		if reference, err := http.ReadResponse(in, req); err == nil {
			require.Equal(t, reference.StatusCode, res.StatusCode)
			theirs, err := readEnding(reference.Body, in)
			if ignoresFraming(reference, res) {
				require.True(t, res.Close)
			} else if err == nil {
				require.Equal(t, theirs, ours)
			}
		}

		keepFraming(res.Header)
		if res.ContentLength < 0 {
			SetFraming(res.Header, -1)
		}
		head := func(w *bufio.Writer) { WriteResponseHead(w, req, res.Status, res.Header) }
		in = passOn(t, head, res.ContentLength, ours.body)
		reference, err := http.ReadResponse(in, req)
		require.NoError(t, err)
		passed, err := readEnding(reference.Body, in)
		require.NoError(t, err)
		require.Equal(t, ending{ours.body, following}, passed)
	})
}
