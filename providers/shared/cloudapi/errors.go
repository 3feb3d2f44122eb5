package cloudapi

import (
	"context"
	"errors"
	"net/url"
	"time"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

const (
	// ReasonRateLimited is the Reason of a providers.TargetStatus while the API's budget is empty.
	ReasonRateLimited = "RateLimited"
	// LeftRequests is the key of the remaining budget in providers.TargetStatus.Left.
	LeftRequests = "requests"
)

// ErrThrottled matches the errors of Throttled.
var ErrThrottled = errors.New("the API's rate limit is reached")

type throttledError string

func (e throttledError) Error() string { return string(e) }
func (throttledError) Unwrap() error   { return ErrThrottled }

// Throttled returns an error of the class ErrQuotaExceeded that asks for a retry after wait.
func Throttled(message string, wait time.Duration) error {
	return providers.WithRetryAfter(providerkit.WithClass(providers.ErrQuotaExceeded, throttledError(message)), wait)
}

// CheckReason returns the Reason of a providers.TargetStatus for the error of a request through a
// Transport. The caller tells whether the API refused the token or the operation.
func CheckReason(err error, unauthorized, forbidden bool) string {
	_, badFile := errors.AsType[credentialError](err)
	_, noResponse := errors.AsType[*url.Error](err)
	switch {
	case errors.Is(err, ErrThrottled):
		return ReasonRateLimited
	case badFile, unauthorized:
		return providers.ReasonUnauthorized
	case forbidden:
		return providers.ReasonForbidden
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return providers.ReasonTimeout
	case noResponse:
		return providers.ReasonUnreachable
	default:
		return providers.ReasonAPIError
	}
}

// Unready returns the status of a target whose check failed with err, for a reason from CheckReason.
func Unready(target, reason string, err error) providers.TargetStatus {
	status := providers.TargetStatus{Target: target, Reason: reason, Message: providerkit.Truncate(err.Error())}
	if reason == ReasonRateLimited {
		status.Left = map[string]float64{LeftRequests: 0}
	}
	return status
}
