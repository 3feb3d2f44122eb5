// Package problem turns errors into RFC 9457 problem documents.
package problem

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/egressfleet/egressfleet/api/internal/openapi"
	v1 "github.com/egressfleet/egressfleet/api/v1"
	"github.com/egressfleet/egressfleet/internal/base/plaintext"
)

// Kind is a problem type. Clients branch on Name, so it must never change.
type Kind struct {
	Name   string
	Title  string
	Status int
}

// Problem types, by status. openapi.yaml lists them too.
var (
	MalformedRequest   = Kind{"malformed-request", "Malformed request", http.StatusBadRequest}
	WrongType          = Kind{"wrong-type", "Wrong type", http.StatusBadRequest}
	UnknownField       = Kind{"unknown-field", "Unknown field", http.StatusBadRequest}
	DuplicateField     = Kind{"duplicate-field", "Duplicate field", http.StatusBadRequest}
	MissingParameter   = Kind{"missing-parameter", "Missing parameter", http.StatusBadRequest}
	Unauthenticated    = Kind{"unauthenticated", "Authentication required", http.StatusUnauthorized}
	Forbidden          = Kind{"forbidden", "Not allowed", http.StatusForbidden}
	NotFound           = Kind{"not-found", "No such proxy", http.StatusNotFound}
	NoSuchPool         = Kind{"not-found", "No such pool", http.StatusNotFound}
	ProvidersUnknown   = Kind{"providers-unknown", "No providers file", http.StatusNotFound}
	NoGateway          = Kind{"no-gateway", "No gateway in this process", http.StatusNotFound}
	NoSuchRoute        = Kind{"no-such-route", "No such route", http.StatusNotFound}
	MethodNotAllowed   = Kind{"method-not-allowed", "Method not allowed", http.StatusMethodNotAllowed}
	BodyTooSlow        = Kind{"body-too-slow", "Body too slow", http.StatusRequestTimeout}
	Conflict           = Kind{"conflict", "Conflict", http.StatusConflict}
	PreconditionFailed = Kind{"precondition-failed", "Precondition failed", http.StatusPreconditionFailed}
	BodyTooLarge       = Kind{"body-too-large", "Body too large", http.StatusRequestEntityTooLarge}
	UnsupportedMedia   = Kind{"unsupported-media-type", "Unsupported media type", http.StatusUnsupportedMediaType}
	InvalidField       = Kind{"invalid-field", "Invalid value", http.StatusUnprocessableEntity}
	TooManyRequests    = Kind{"too-many-requests", "Too many requests", http.StatusTooManyRequests}
	Internal           = Kind{"internal", "Internal error", http.StatusInternalServerError}
	Unavailable        = Kind{"unavailable", "The fleet is unavailable", http.StatusServiceUnavailable}
	NotReady           = Kind{"not-ready", "Not ready", http.StatusServiceUnavailable}
	DiscoveryUnknown   = Kind{"discovery-unknown", "Discovery is unavailable", http.StatusServiceUnavailable}
	PoolStarting       = Kind{"pool-starting", "The pool is starting", http.StatusServiceUnavailable}
)

// typePrefix makes a type a URN, because there is no page to link to.
const typePrefix = "urn:egressfleet:problem:"

// Hidden stands for a value or a name that may be secret.
const Hidden = "(hidden)"

// Limits on client input that is repeated in responses and logs.
const (
	MaxValueRunes = 80
	MaxFieldRunes = 350 // fits "metadata.labels." and the longest label key
	maxPathBytes  = 500 // a longer path is omitted
)

// Error is an error that is safe to send to the client.
type Error struct {
	Kind   Kind
	Field  string // the offending field, if any
	value  string
	detail string
}

// New returns a problem about the request as a whole.
func (k Kind) New(detail string) *Error { return &Error{Kind: k, detail: detail} }

// ForField returns a problem whose detail reads `field: "value" predicate`.
func (k Kind) ForField(field, value, predicate string) *Error {
	return &Error{Kind: k, Field: field, value: value, detail: predicate}
}

func (e *Error) Error() string { return e.Kind.Name + ": " + e.Detail() }

// Detail returns the human-readable explanation.
func (e *Error) Detail() string {
	if e.Field == "" {
		return e.detail
	}
	field := plaintext.TruncateRunes(e.Field, MaxFieldRunes)
	if strings.ContainsFunc(field, func(r rune) bool { return !strconv.IsPrint(r) }) { // the client named it
		field = strconv.Quote(field)
	}
	if e.value == Hidden || (&v1.FieldError{Problem: e.detail}).Missing() {
		return field + " " + e.detail
	}
	return fmt.Sprintf("%s: %q %s", field, plaintext.TruncateRunes(e.value, MaxValueRunes), e.detail)
}

func (e *Error) document(r *http.Request) openapi.Problem {
	doc := openapi.Problem{
		Type: typePrefix + e.Kind.Name, Title: e.Kind.Title, Status: e.Kind.Status,
		Detail: e.Detail(), Field: plaintext.TruncateRunes(e.Field, MaxFieldRunes),
	}
	if path := r.URL.EscapedPath(); len(path) <= maxPathBytes {
		doc.Instance = path
	}
	if e.Field != "" { // include the value even if it is empty
		doc.Value = new(plaintext.TruncateRunes(e.value, MaxValueRunes))
	}
	return doc
}
