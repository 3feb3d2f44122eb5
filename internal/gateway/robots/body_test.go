package robots

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"context"
	"io"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"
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

func deflate(t *testing.T, text string) string {
	var out bytes.Buffer
	w := zlib.NewWriter(&out)
	_, err := io.WriteString(w, text)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.String()
}

func utf16Of(t *testing.T, text string, order unicode.Endianness, mark unicode.BOMPolicy) string {
	encoded, err := unicode.UTF16(order, mark).NewEncoder().String(text)
	require.NoError(t, err)
	return encoded
}

func TestReader_ReadsWhatOtherClientsRead(t *testing.T) {
	const rule = "Disallow: /private\r\n"
	const text = anyone + rule
	const japanese = anyone + "Disallow: /ツ\n"
	inZlib := deflate(t, text)
	for name, c := range map[string]struct{ encoding, body, refused string }{
		"a charset":           {"UTF-8", text, "/private"},
		"none":                {"none", text, "/private"},
		"a list":              {"gzip, identity", compress(t, text), "/private"},
		"two codings":         {"deflate,gzip", compress(t, inZlib), "/private"},
		"zlib":                {"deflate", inZlib, "/private"},
		"bare deflate":        {"deflate", inZlib[2 : len(inZlib)-4], "/private"},
		"a byte after gzip":   {"gzip", compress(t, text) + "\n", "/private"},
		"text after gzip":     {"gzip", compress(t, text) + "<!-- served from a cache -->", "/private"},
		"two members":         {"gzip", compress(t, anyone) + compress(t, rule), "/private"},
		"UTF-16LE":            {"", utf16Of(t, japanese, unicode.LittleEndian, unicode.UseBOM), "/ツ"},
		"UTF-16BE in gzip":    {"gzip", compress(t, utf16Of(t, japanese, unicode.BigEndian, unicode.UseBOM)), "/ツ"},
		"UTF-16 with no mark": {"", utf16Of(t, text, unicode.LittleEndian, unicode.IgnoreBOM), "/private"},
		"Latin-1 with a mark": {"", byteOrderMark + anyone + "Disallow: /\xE9", "/%E9"},
	} {
		t.Run(name, func(t *testing.T) {
			body := iotest.OneByteReader(strings.NewReader(c.body))
			file, err := NewReader().Read(t.Context(), body, c.encoding, "")
			require.NoError(t, err)
			assert.NotEmpty(t, file.Refusal(c.refused))
			assert.Empty(t, file.Refusal("/public"))
		})
	}
}

func TestReader_EndsEndlessBodies(t *testing.T) {
	for _, c := range []struct{ encoding, text string }{
		{"", "# more\n"}, {"gzip", compress(t, strings.Repeat("\n", 1<<20))}, {"gzip", compress(t, "")},
	} {
		body := &endless{text: c.text}
		_, _ = NewReader().Read(t.Context(), body, c.encoding, "")
		assert.LessOrEqual(t, body.read, maxCompressedBytes)
	}
}

func TestReader_TellsABadEncodingFromABrokenConnection(t *testing.T) {
	for _, encoding := range []string{"gzip", "deflate", "br", "zstd"} {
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

func TestReader_RefusesAThirdCompression(t *testing.T) {
	body := compress(t, compress(t, compress(t, anyone)))
	_, err := NewReader().Read(t.Context(), strings.NewReader(body), "gzip, gzip, gzip", "")
	require.ErrorIs(t, err, ErrEncoding)
}
