package admission

import (
	"net/http"
	"time"

	"github.com/egressfleet/egressfleet/internal/base/retryafter"
	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
)

// This file tells a pause that a site has asked for from one that the gateway has made after the site's server errors.
// The difference changes only what messages say.

// IsBareServerError reports whether a response has a status from 500 to 504, and asks for no pause with Retry-After.
func IsBareServerError(resp *http.Response) bool {
	return isServerError(resp.StatusCode) && retryafter.Delay(resp.Header, time.Now()) == 0
}

// ErrorStatus returns the status of the server errors that have paused or slowed the site. It is 0 if the site has
// asked for that, or if the gateway has not seen the response.
func (s *Site) ErrorStatus() int {
	cause := s.pauseCause()
	if cause.HasRetryAfter || !isServerError(cause.Status) {
		return 0
	}
	return cause.Status
}

// pauseCause also considers the pauses of the site's exits, if its rule has those.
func (s *Site) pauseCause() pacing.Cause {
	s = s.Current()
	return s.controller.pacer.Cause(s.Name, s.pace.restsExits)
}
