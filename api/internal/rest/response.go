package rest

import (
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strconv"

	"github.com/labstack/echo/v4"

	"github.com/egressfleet/egressfleet/api/internal/problem"
	"github.com/egressfleet/egressfleet/api/internal/request"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/fleet"
)

// proxyResponse is the response of every operation that returns one proxy.
type proxyResponse struct {
	status   int
	proxy    v1.Proxy
	location string // set on 201
}

func (r proxyResponse) write(w http.ResponseWriter) error {
	header := w.Header()
	if r.location != "" {
		header.Set(echo.HeaderLocation, r.location)
	}
	if r.status == http.StatusNoContent {
		w.WriteHeader(r.status)
		return nil
	}
	header.Set("ETag", etagOf(r.proxy))
	header.Set(echo.HeaderContentType, echo.MIMEApplicationJSON)
	w.WriteHeader(r.status)
	return json.NewEncoder(w).Encode(redacted(r.proxy))
}

// These methods implement the generated response interfaces.

func (r proxyResponse) VisitGetProxyResponse(w http.ResponseWriter) error     { return r.write(w) }
func (r proxyResponse) VisitApplyProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r proxyResponse) VisitDeleteProxyResponse(w http.ResponseWriter) error  { return r.write(w) }
func (r proxyResponse) VisitReplaceProxyResponse(w http.ResponseWriter) error { return r.write(w) }
func (r proxyResponse) VisitRetryProxyResponse(w http.ResponseWriter) error   { return r.write(w) }
func (r proxyResponse) VisitHoldProxyResponse(w http.ResponseWriter) error    { return r.write(w) }
func (r proxyResponse) VisitResumeProxyResponse(w http.ResponseWriter) error  { return r.write(w) }

// etagOf identifies the spec and labels of a Proxy, not its status.
func etagOf(p v1.Proxy) string { return strconv.Quote(strconv.FormatInt(p.Metadata.Generation, 10)) }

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
func notFoundAsPrecondition(req fleet.Request, err error) error {
	if req.IfGeneration > 0 && errors.Is(err, fleet.ErrNotFound) {
		return problem.PreconditionFailed.New(request.IfMatch + ": the proxy does not exist")
	}
	return err
}
