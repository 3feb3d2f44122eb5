package request

import (
	"cmp"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/response"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/workflows/speccheck"
)

// Binder is an echo.Binder that decodes request bodies as strict JSON.
type Binder struct {
	MaxBytes int64
}

// Bind decodes the body into target. If an optional body is absent it returns io.EOF, as the
// generated code expects.
func (b Binder) Bind(c *echo.Context, target any) error {
	if c.Request().ContentLength == 0 && isOptional(target) {
		return io.EOF
	}
	if err := checkMediaType(c.Request().Header); err != nil {
		return err
	}
	body, err := b.read(c)
	if err != nil {
		return err
	}
	switch target := target.(type) {
	case *v1.Proxy:
		return decodeProxy(body, target)
	case *v1.Pool:
		return decodePool(body, target)
	default:
		return decode(body, target)
	}
}

func isOptional(body any) bool {
	switch body.(type) {
	case *v1.Why, *v1.Hold:
		return true
	default:
		return false
	}
}

// decodeProxy also accepts the apiVersion and the kind, which a v1.Proxy does not store.
func decodeProxy(body []byte, into *v1.Proxy) error {
	if err := checkKind(body, v1.KindProxy); err != nil {
		return err
	}
	var document struct {
		APIVersion string `json:"apiVersion"`
		Kind       string `json:"kind"`
		v1.Proxy
	}
	err := decode(body, &document)
	*into = document.Proxy
	return cmp.Or(err, checkAPIVersion(document.APIVersion))
}

// decodePool also accepts the apiVersion, which a v1.Pool does not store.
func decodePool(body []byte, into *v1.Pool) error {
	if err := checkKind(body, v1.KindPool); err != nil {
		return err
	}
	var document struct {
		APIVersion string `json:"apiVersion"`
		v1.Pool
	}
	err := decode(body, &document)
	*into = document.Pool
	return cmp.Or(err, checkAPIVersion(document.APIVersion))
}

func checkAPIVersion(version string) error {
	if text := speccheck.APIVersionProblem(version); text != "" {
		return &v1.FieldError{Field: "apiVersion", Value: version, Problem: text}
	}
	return nil
}

// checkKind rejects a document of another kind, before its fields are reported as unknown. It
// leaves all other errors to decode.
func checkKind(body []byte, want string) error {
	var document struct {
		Kind string `json:"kind"`
	}
	_ = json.Unmarshal(body, &document)
	kind := document.Kind
	if kind == "" || kind == want {
		return nil
	}
	text := "is not " + want
	if collection, known := collections[kind]; known {
		text += "; send it to /v1/namespaces/{namespace}/" + collection + "/{name}"
	}
	return &v1.FieldError{Field: "kind", Value: kind, Problem: text}
}

var collections = map[string]string{v1.KindProxy: "proxies", v1.KindPool: "pools"}

// jsonTypes are the media types whose bodies are read as JSON. curl -d sends the second by default.
// So does a form on another site, which package auth has already refused by its origin.
var jsonTypes = []string{echo.MIMEApplicationJSON, echo.MIMEApplicationForm}

func checkMediaType(header http.Header) error {
	contentType := cmp.Or(header.Get(echo.HeaderContentType), echo.MIMEApplicationJSON)
	media, params, err := mime.ParseMediaType(contentType)
	charset, hasCharset := params["charset"]
	otherCharset := hasCharset && !strings.EqualFold(charset, "utf-8")
	if err != nil || !slices.Contains(jsonTypes, media) || otherCharset {
		return problem.UnsupportedMedia.ForField(echo.HeaderContentType, contentType,
			"is not JSON in UTF-8; send the header Content-Type: application/json")
	}
	if encoding := header.Get(echo.HeaderContentEncoding); encoding != "" {
		return problem.UnsupportedMedia.ForField(echo.HeaderContentEncoding, encoding,
			"is not supported; send an uncompressed body")
	}
	return nil
}

func (b Binder) read(c *echo.Context) ([]byte, error) {
	// MaxBytesReader needs net/http's own writer to close the connection without draining it.
	body, err := io.ReadAll(http.MaxBytesReader(response.Of(c).ResponseWriter, c.Request().Body, b.MaxBytes))
	var tooLarge *http.MaxBytesError
	switch {
	case err == nil:
		return body, nil
	case errors.As(err, &tooLarge):
		return nil, problem.BodyTooLarge.ForField(wholeBody, describeLength(c.Request()),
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
