package robots

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// endless repeats a text for ever.
type endless struct {
	text string
	read int
}

func (e *endless) Read(p []byte) (int, error) {
	n := copy(p, e.text[e.read%len(e.text):])
	e.read += n
	return n, nil
}

func compress(t *testing.T, text string) string {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, err := io.WriteString(w, text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.String()
}

func TestReader_ReadsWholeLinesUpToItsLimit(t *testing.T) {
	const last, cut = "\nDisallow: /last\n", "Allow: /last-"
	padding := strings.Repeat("#", maxFileBytes-len(anyone+last+cut))
	text := anyone + padding + last + cut + "page\nDisallow: /beyond\n"
	for encoding, body := range map[string]string{"": text, "GZIP": compress(t, text)} {
		file, err := NewReader().Read(t.Context(), strings.NewReader(body), encoding, "")
		require.NoError(t, err)
		assert.NotEmpty(t, file.Refusal("/last-page"))
		assert.Empty(t, file.Refusal("/beyond"))
	}
}

func TestReader_EndsEndlessBodies(t *testing.T) {
	for _, c := range []struct{ encoding, text string }{
		{"", "# more\n"}, {"gzip", compress(t, strings.Repeat("\n", 1<<20))}, {"gzip", compress(t, "")},
	} {
		body := &endless{text: c.text}
		_, _ = NewReader().Read(t.Context(), body, c.encoding, "")
		assert.LessOrEqual(t, body.read, maxGzipBytes)
	}
}

func TestReader_TellsABadEncodingFromABrokenConnection(t *testing.T) {
	for _, encoding := range []string{"gzip", "br"} {
		_, err := NewReader().Read(t.Context(), strings.NewReader(anyone), encoding, "")
		require.ErrorIs(t, err, ErrEncoding)
	}
	broken := io.MultiReader(strings.NewReader(compress(t, anyone)[:15]), iotest.ErrReader(io.ErrUnexpectedEOF))
	_, err := NewReader().Read(t.Context(), broken, "gzip", "")
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
}

func TestReader_ReadsFewLargeFilesAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := NewReader()
		large := strings.Repeat("#", smallFileBytes)
		rest, finish := io.Pipe()
		for range maxLargeFiles {
			go r.Read(t.Context(), io.MultiReader(strings.NewReader(large), rest), "", "") //nolint:errcheck // it only waits
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := r.Read(ctx, strings.NewReader(anyone), "", "")
		require.NoError(t, err)
		_, err = r.Read(ctx, strings.NewReader(large), "", "")
		require.ErrorIs(t, err, ErrBusy)

		require.NoError(t, finish.Close())
		_, err = r.Read(t.Context(), strings.NewReader(large), "", "")
		require.NoError(t, err)
	})
}
