package gcp

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"google.golang.org/api/googleapi"

	"github.com/egressfleet/egressfleet/providers"
	"github.com/egressfleet/egressfleet/providers/providerkit"
)

var errCallTimeout = errors.New("no response from Compute Engine within callTimeout")

// callInfo is the context needed to classify a 404, which is NotFound only if it names path.
type callInfo struct {
	op   string // one of the Op constants, or opCheck
	path string // resource path, such as zones/z/instances/n; empty for a list
}

const opCheck = "check"

// classify returns the class of err; unknown errors are Transient. It relies on status, reason
// and operation codes, and reads the message only to see which resource a 404 names. Contract
// §5.
//
// A 429, and any error whose reason is a quota, a rate limit or capacity, is QuotaExceeded. A busy resource is
// Transient whatever the status. Most other 4xx are Permanent, as for a missing project, zone, image or network, or
// for deletion protection.
func classify(err error, info callInfo) providers.Class {
	if class, ok := providerkit.ExplicitClass(err); ok {
		return class
	}
	if f, ok := errors.AsType[*failedOperation](err); ok {
		return classifyResponse(f.status, f.reasons)
	}
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errCallTimeout) {
		return providers.ErrTransient
	}
	e, ok := errors.AsType[*googleapi.Error](err)
	if !ok {
		return providers.ErrTransient // network error or truncated response
	}
	if e.Code == http.StatusNotFound {
		return classify404(e, info)
	}
	return classifyResponse(e.Code, reasons(e))
}

// classify404 distinguishes a missing instance from a missing project, zone or image, an expired
// operation, and a gateway's error page.
func classify404(e *googleapi.Error, info callInfo) providers.Class {
	codes := reasons(e)
	switch {
	case len(codes) == 0 && e.Message == "":
		return providers.ErrTransient // not a Compute Engine response
	case info.op == providers.OpCreate:
		return providers.ErrPermanent // the request refers to a missing resource
	case info.path != "" && mentionsResource(e.Message, info.path):
		return providers.ErrNotFound
	case strings.Contains(e.Message, "/operations/"):
		return providers.ErrTransient
	case mentionsAnyResource(e.Message):
		return providers.ErrPermanent // a project or a zone
	}
	return providers.ErrTransient
}

// mentionsResource reports whether message names exactly path. The path excludes the project,
// which may appear as an ID or a number.
func mentionsResource(message, path string) bool {
	_, rest, found := strings.Cut(message, "/"+path)
	return found && !strings.ContainsFunc(rest[:min(1, len(rest))], isPathChar)
}

func isPathChar(r rune) bool {
	digit := r >= '0' && r <= '9'
	letter := r >= 'a' && r <= 'z'
	return r == '-' || r == '/' || digit || letter
}

func mentionsAnyResource(message string) bool { return strings.Contains(message, "projects/") }

// classifyResponse prefers reason codes to the status: a 403 can be a missing permission or a
// quota, and a 503 a server error or a stockout.
func classifyResponse(status int, codes []string) providers.Class {
	implied := map[providers.Class]bool{}
	for _, reason := range codes {
		implied[classifyReason(reason)] = true
	}
	switch {
	case implied[providers.ErrQuotaExceeded]:
		return providers.ErrQuotaExceeded
	case implied[providers.ErrTransient]:
		return providers.ErrTransient
	case implied[providers.ErrPermanent] && status < http.StatusBadRequest: // an operation may have no status
		return providers.ErrPermanent
	}
	return classifyStatus(status)
}

func classifyStatus(status int) providers.Class {
	switch status {
	case http.StatusTooManyRequests:
		return providers.ErrQuotaExceeded
	case http.StatusRequestTimeout, http.StatusConflict:
		return providers.ErrTransient
	}
	if status >= http.StatusBadRequest && status < http.StatusInternalServerError {
		return providers.ErrPermanent
	}
	return providers.ErrTransient
}

// quotaReasons are substrings of reasons that indicate exhausted quota or capacity.
var quotaReasons = []string{
	"quotaexceeded", "ratelimitexceeded", "rateexceeded", "limitexceeded", "exhausted", "stockout",
	"insufficientcapacity", "insufficientresources", "toomanyrequests", stockoutReason,
}

// stockoutReason is the ErrorInfo reason of a zone without capacity. https://google.aip.dev/193
const stockoutReason = "resourceavailability"

// transientReasons are retryable whatever the HTTP status.
var transientReasons = []string{
	"resourcenotready", "resourceinusebyanotherresource", "resourceinuse", "resourcebeingused",
	"backenderror", "internalerror", "internal", "unavailable", "serviceunavailable", "aborted",
	"deadlineexceeded", "timeout", "operationcanceledbyuser", "resourcealreadyexists", "alreadyexists",
}

// permanentReasons are substrings of reasons that indicate an invalid or forbidden request.
var permanentReasons = []string{
	"invalid", "notfound", "permission", "forbidden", "conditionnotmet", "constraint", "policy", "unsupported",
	"badrequest", "required", "toolarge", "disabled",
}

// classifyReason returns the class that a reason implies, or "" if it is unknown.
func classifyReason(reason string) providers.Class {
	normalized := normalizeReason(reason)
	if normalized == "dailylimitexceededunreg" { // the request named no project; not a quota
		return providers.ErrPermanent
	}
	for _, part := range quotaReasons {
		if strings.Contains(normalized, part) {
			return providers.ErrQuotaExceeded
		}
	}
	for _, known := range transientReasons {
		if normalized == known {
			return providers.ErrTransient
		}
	}
	for _, part := range permanentReasons {
		if strings.Contains(normalized, part) {
			return providers.ErrPermanent
		}
	}
	return ""
}

// normalizeReason makes quotaExceeded and QUOTA_EXCEEDED compare equal.
func normalizeReason(reason string) string {
	return strings.ToLower(strings.ReplaceAll(reason, "_", ""))
}

// isStockout reports whether err means that the zone is out of capacity.
func isStockout(err error) bool {
	return hasReason(err, "resourcepoolexhausted", "stockout", stockoutReason)
}

// rateLimitDelay is half of the minute over which Compute Engine counts requests. Its responses
// have no Retry-After.
const rateLimitDelay = 30 * time.Second

// isRateLimit reports whether err is about the rate of requests, rather than about resources.
func isRateLimit(err error) bool {
	return hasReason(err, "ratelimitexceeded", "rateexceeded", "toomanyrequests")
}

// isBusy reports whether another operation on the resource prevented the call.
func isBusy(err error) bool { return hasReason(err, "resourcenotready") }

// hasReason reports whether a normalized reason of err contains one of parts.
func hasReason(err error, parts ...string) bool {
	var codes []string
	if f, ok := errors.AsType[*failedOperation](err); ok {
		codes = f.reasons
	} else if e, ok := errors.AsType[*googleapi.Error](err); ok {
		codes = reasons(e)
	}
	return slices.ContainsFunc(codes, func(reason string) bool {
		return slices.ContainsFunc(parts, func(part string) bool { return strings.Contains(normalizeReason(reason), part) })
	})
}

func isConflict(err error) bool {
	e, ok := errors.AsType[*googleapi.Error](err)
	return ok && e.Code == http.StatusConflict
}
