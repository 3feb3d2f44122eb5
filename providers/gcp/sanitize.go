package gcp

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/api/googleapi"

	"github.com/egressfleet/egressfleet/providers/providerkit"
)

// reasons returns the reason codes from an API error's entries, ErrorInfo details and status.
func reasons(e *googleapi.Error) (all []string) {
	for _, entry := range e.Errors {
		all = append(all, entry.Reason)
	}
	for _, detail := range e.Details {
		if info, ok := detail.(map[string]any); ok {
			if reason, ok := info["reason"].(string); ok {
				all = append(all, reason)
			}
		}
	}
	var body struct {
		Error struct {
			Status string `json:"status"`
		} `json:"error"`
	}
	if json.Unmarshal([]byte(e.Body), &body) == nil && body.Error.Status != "" {
		all = append(all, body.Error.Status)
	}
	return all
}

// sanitize drops the parts of an error that could echo the request or a credential: headers,
// body and details. If ctx is done, it returns the context's cause.
func sanitize(ctx context.Context, err error) error {
	if err == nil {
		return nil
	}
	if n, ok := errors.AsType[*credentialError](err); ok {
		return n
	}
	if _, ok := providerkit.ExplicitClass(err); ok {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	e, ok := errors.AsType[*googleapi.Error](err)
	if !ok {
		return err
	}
	out := &googleapi.Error{Code: e.Code, Message: providerkit.Truncate(e.Message)}
	for _, reason := range reasons(e) {
		out.Errors = append(out.Errors, googleapi.ErrorItem{Reason: providerkit.Truncate(reason)})
	}
	return &apiError{out, len(e.Body)}
}

// apiError formats an API error on one line. The client's own format spans several lines and can
// include a gateway's HTML.
type apiError struct {
	api  *googleapi.Error
	size int // response body size in bytes
}

func (r *apiError) Error() string {
	if r.api.Message == "" && len(r.api.Errors) == 0 {
		return fmt.Sprintf("HTTP %d with a %d-byte body that is not a Compute Engine response", r.api.Code, r.size)
	}
	var codes []string
	for _, entry := range r.api.Errors {
		if entry.Reason != "" && !slices.Contains(codes, entry.Reason) {
			codes = append(codes, entry.Reason)
		}
	}
	return fmt.Sprintf("%d %s: %s", r.api.Code, strings.Join(codes, ", "), r.api.Message)
}

func (r *apiError) Unwrap() error { return r.api }

// redactUserData replaces an API message that contains user-data. The API quotes invalid values.
func redactUserData(err error, userData []byte) error {
	r, ok := errors.AsType[*apiError](err)
	if !ok || !providerkit.ContainsUserData(r.api.Message, userData) {
		return err
	}
	api := *r.api
	api.Message = "message redacted because it contains user-data"
	return &apiError{&api, r.size}
}
