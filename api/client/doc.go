// Package client is a Go client for the HTTP API, generated from api/openapi.yaml. Create one
// with NewClientWithResponses, and check each response with ProblemOf.
package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
)

//go:generate go tool -modfile=../../tools/openapi/go.mod oapi-codegen -config ../oapi-client.yaml ../openapi.yaml

// WithToken sends a bearer token with every request.
func WithToken(token string) ClientOption {
	return WithRequestEditorFn(func(_ context.Context, r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	})
}

// Error returns the problem's detail, type and status.
func (p *Problem) Error() string { return fmt.Sprintf("%s (%s, %d)", p.Detail, p.Type, p.Status) }

// maxBodyExcerpt limits how many bytes of an unexpected body an error quotes.
const maxBodyExcerpt = 200

// ProblemOf returns nil for a status below 400. Otherwise it returns the server's *Problem or,
// if an intermediary responded, an error that quotes the start of the body.
func ProblemOf(status int, body []byte) error {
	if status < http.StatusBadRequest {
		return nil
	}
	var p Problem
	if err := json.Unmarshal(body, &p); err == nil && p.Type != "" {
		return &p
	}
	return fmt.Errorf("%d %s: %q", status, http.StatusText(status), body[:min(len(body), maxBodyExcerpt)])
}
