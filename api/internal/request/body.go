package request

import (
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"strings"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/server/strictjson"
)

// Binder is an echo.Binder that decodes request bodies as strict JSON.
type Binder struct {
	MaxBytes int64
}

// Bind decodes the body into target. If an optional body is absent it returns io.EOF, as the
// generated code expects.
func (b Binder) Bind(target any, c echo.Context) error {
	if c.Request().Method == http.MethodPost && c.Request().ContentLength == 0 && c.Path() != ReportPath {
		return io.EOF
	}
	if err := checkMediaType(c.Request().Header); err != nil {
		return err
	}
	body, err := b.read(c)
	if err != nil {
		return err
	}
	return strictjson.Decode(body, target, bodyRules)
}

func checkMediaType(header http.Header) error {
	contentType := header.Get(echo.HeaderContentType)
	media, params, err := mime.ParseMediaType(contentType)
	charset, hasCharset := params["charset"]
	if err != nil || media != echo.MIMEApplicationJSON || hasCharset && !strings.EqualFold(charset, "utf-8") {
		return problem.UnsupportedMedia.ForField(echo.HeaderContentType, contentType, "is not application/json in UTF-8")
	}
	if encoding := header.Get(echo.HeaderContentEncoding); encoding != "" {
		return problem.UnsupportedMedia.ForField(echo.HeaderContentEncoding, encoding,
			"is not supported; send an uncompressed body")
	}
	return nil
}

func (b Binder) read(c echo.Context) ([]byte, error) {
	// MaxBytesReader needs net/http's own writer to close the connection without draining it.
	body, err := io.ReadAll(http.MaxBytesReader(c.Response().Writer, c.Request().Body, b.MaxBytes))
	var tooLarge *http.MaxBytesError
	switch {
	case err == nil:
		return body, nil
	case errors.As(err, &tooLarge):
		return nil, problem.BodyTooLarge.ForField(strictjson.Root, describeLength(c.Request()),
			fmt.Sprintf("is more than %d bytes", b.MaxBytes))
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, problem.BodyTooSlow.New("the body did not arrive in time")
	default:
		return nil, problem.MalformedRequest.New("the body is truncated or badly framed")
	}
}

func describeLength(r *http.Request) string {
	if r.ContentLength < 0 {
		return "of unknown length"
	}
	return fmt.Sprintf("%d bytes", r.ContentLength)
}

// bodyRules ignore server-owned fields, so that a GET response can be sent back with PUT, even
// to an older server.
var bodyRules = strictjson.Rules{
	Ignored: []string{"status", "metadata.uid", "metadata.generation", "metadata.createdAt"},
	Hidden:  mayBeSecret,
}

// mayBeSecret reports whether a path holds cloud-init content, or could hold misplaced content:
// an unknown field at the top level or in the spec.
func mayBeSecret(path string, known bool) bool {
	inSpec, isSpec := strings.CutPrefix(path, "spec.")
	inCloudInit, isCloudInit := strings.CutPrefix(path, "spec.cloudInit.")
	switch {
	case strings.HasSuffix(path, "inline"), strings.HasSuffix(path, "inlineBase64"), path == "spec.cloudInit":
		return true
	case isCloudInit: // a reference is not secret
		return !known || !strings.HasPrefix(inCloudInit, "secretRef.")
	case isSpec:
		return !known && !strings.Contains(inSpec, ".")
	default:
		return !known && !strings.Contains(path, ".")
	}
}
