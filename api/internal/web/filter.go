package web

import (
	"errors"
	"net/url"
	"slices"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// isAboutInput reports whether err is a mistake in one of the text inputs of a filter form. The page then comes
// unfiltered, with the error at that input. Any other invalid parameter comes from an edited URL.
func isAboutInput(err error, inputs ...string) bool {
	mistake, ok := errors.AsType[*v1.FieldError](err)
	return ok && slices.Contains(inputs, mistake.Field)
}

// withoutFilter keeps only whether the page's updates are paused.
func withoutFilter(query url.Values) url.Values {
	kept := url.Values{}
	if query.Has("live") {
		kept.Set("live", query.Get("live"))
	}
	return kept
}
