package rest

import (
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/egressfleet/egressfleet/api/fleet"
	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// response is the response of every operation that returns one proxy or Pool.
type response[T object] struct {
	resource *resource[T]
	status   int
	object   T
}

func (k *resource[T]) respond(status int, o T) response[T] { return response[T]{k, status, o} }

func applyStatus(created bool) int {
	if created {
		return http.StatusCreated
	}
	return http.StatusOK
}

func (r response[T]) write(w http.ResponseWriter) error {
	if r.status == http.StatusNoContent {
		w.WriteHeader(r.status)
		return nil
	}
	header, m := w.Header(), r.resource.metadata(r.object)
	if r.status == http.StatusCreated {
		header.Set(echo.HeaderLocation, "/v1/namespaces/"+m.Namespace+"/"+r.resource.plural+"/"+m.Name)
	}
	header.Set("ETag", etagOf(m))
	header.Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	w.WriteHeader(r.status)
	return json.NewEncoder(w).Encode(r.resource.redact(r.object))
}

// These methods implement the generated response interfaces.

func (r response[T]) VisitGetProxyResponse(w http.ResponseWriter) error     { return r.write(w) }
func (r response[T]) VisitApplyProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r response[T]) VisitDeleteProxyResponse(w http.ResponseWriter) error  { return r.write(w) }
func (r response[T]) VisitReplaceProxyResponse(w http.ResponseWriter) error { return r.write(w) }
func (r response[T]) VisitRetryProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r response[T]) VisitHoldProxyResponse(w http.ResponseWriter) error    { return r.write(w) }
func (r response[T]) VisitResumeProxyResponse(w http.ResponseWriter) error  { return r.write(w) }
func (r response[T]) VisitGetPoolResponse(w http.ResponseWriter) error      { return r.write(w) }
func (r response[T]) VisitApplyPoolResponse(w http.ResponseWriter) error    { return r.write(w) }
func (r response[T]) VisitDeletePoolResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r response[T]) VisitScalePoolResponse(w http.ResponseWriter) error    { return r.write(w) }
func (r response[T]) VisitRotatePoolResponse(w http.ResponseWriter) error   { return r.write(w) }

// etagOf identifies the spec and labels, not the status.
func etagOf(m v1.Metadata) string { return strconv.Quote(strconv.FormatInt(m.Generation, 10)) }

var generationTag = regexp.MustCompile(`^"([1-9][0-9]{0,17})"$`)

// parseIfMatch returns the generation in an If-Match header, or 0 if there is no header.
func parseIfMatch(tag *string) (generation int64, err error) {
	if tag == nil {
		return 0, nil
	}
	match := generationTag.FindStringSubmatch(*tag)
	if match == nil {
		return 0, &v1.FieldError{
			Field: request.IfMatch, Value: *tag, Problem: `is not a quoted generation such as "3"`,
		}
	}
	return strconv.ParseInt(match[1], 10, 64)
}

// notFoundAsPrecondition turns a 404 into a 412 if the request had If-Match.
func (k *resource[T]) notFoundAsPrecondition(req fleet.Request, err error) error {
	if req.IfGeneration > 0 && errors.Is(err, fleet.ErrNotFound) {
		return problem.PreconditionFailed.New(request.IfMatch + ": the " + k.noun + " does not exist")
	}
	return err
}
