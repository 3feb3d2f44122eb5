package v1

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// ReportKind is a problem that a client had with a site through a proxy.
type ReportKind string

// Report kinds. Banned and captcha apply to a site and an egress IP, the others to the proxy.
const (
	ReportBanned  ReportKind = "banned"
	ReportCaptcha ReportKind = "captcha"
	ReportTimeout ReportKind = "timeout"
	ReportSlow    ReportKind = "slow"
	// ReportRateLimited makes the gateways pause the site. It counts against no proxy.
	ReportRateLimited ReportKind = "rateLimited"
	// ReportDenied is a refusal that need not be a ban. It only counts in the statistics.
	ReportDenied ReportKind = "denied"
	// ReportSiteError is a 5xx status, or a site that did not answer in time. It only counts in the statistics.
	ReportSiteError ReportKind = "siteError"
)

// ReportKinds returns every kind.
func ReportKinds() []ReportKind {
	return []ReportKind{
		ReportBanned, ReportCaptcha, ReportTimeout, ReportSlow, ReportRateLimited, ReportDenied, ReportSiteError,
	}
}

// Bans reports whether k means that a site blocks the egress IP.
func (k ReportKind) Bans() bool { return k == ReportBanned || k == ReportCaptcha }

// Field limits, in bytes.
const (
	maxProxyLen = 512
	// MaxSticky is the maximum length of a sticky key.
	MaxSticky = 1024
)

// Report is a client's feedback about a proxy.
type Report struct {
	// Proxy is a URL, host:port or namespace/name; or the gateway's Proxy-Status value, or its
	// next-hop or exit-ip. If it is empty, Sticky is a gateway session whose exit is reported.
	Proxy    string     `json:"proxy"`
	Domain   string     `json:"domain"` // the site's host name
	Kind     ReportKind `json:"kind"`
	EgressIP string     `json:"egressIP,omitempty"` // defaults to the proxy's current one
	Sticky   string     `json:"sticky,omitempty"`   // sticky key for picking the next proxy
	// RetryAfter is the site's Retry-After in seconds, for ReportRateLimited. 0 means that it sent none.
	RetryAfter float64 `json:"retryAfter,omitempty"`
	// Count is the number of requests that a ReportDenied or a ReportSiteError stands for. 0 means 1.
	Count int `json:"count,omitempty"`
}

// Validate returns nil or a *FieldError. It does not check the syntax of Domain.
func (r Report) Validate() error {
	switch {
	case r.Proxy == "" && r.Sticky == "":
		return &FieldError{"proxy", "", "is required; give a URL, host:port, namespace/name or Proxy-Status, or set sticky"}
	case len(r.Proxy) > maxProxyLen:
		return &FieldError{"proxy", truncate(r.Proxy), "is more than 512 bytes"}
	case r.Domain == "":
		return &FieldError{"domain", "", "is required; give the host name of the site"}
	case r.Kind == "":
		return &FieldError{"kind", "", "is required; use one of " + kindNames()}
	case !slices.Contains(ReportKinds(), r.Kind):
		return &FieldError{"kind", truncate(string(r.Kind)), "is not one of " + kindNames()}
	case len(r.Sticky) > MaxSticky:
		return &FieldError{"sticky", truncate(r.Sticky), "is more than 1024 bytes"}
	default:
		return cmp.Or(r.validateRetryAfter(), r.validateCount())
	}
}

func (r Report) validateCount() error {
	const maxCount = 10_000
	if r.Count > 0 && r.Kind != ReportDenied && r.Kind != ReportSiteError {
		const problem = "applies only to the kinds denied and siteError; remove it, or change the kind"
		return &FieldError{"count", fmt.Sprint(r.Count), problem}
	}
	return validateRange("count", r.Count, maxCount)
}

func (r Report) validateRetryAfter() error {
	switch value := fmt.Sprint(r.RetryAfter); {
	case r.RetryAfter < 0:
		return &FieldError{"retryAfter", value, "is negative; give the seconds of the site's Retry-After, or leave it out"}
	case r.RetryAfter > 0 && r.Kind != ReportRateLimited:
		return &FieldError{"retryAfter", value, "applies only to the kind rateLimited; remove it, or change the kind"}
	default:
		return nil
	}
}

func kindNames() string {
	var names []string
	for _, k := range ReportKinds() {
		names = append(names, string(k))
	}
	return strings.Join(names, ", ")
}

// Reported is the response to a Report.
type Reported struct {
	Version     string    `json:"version"`
	GeneratedAt time.Time `json:"generatedAt"`
	Stale       bool      `json:"stale"`
	AgeSeconds  int       `json:"ageSeconds,omitempty"`
	// Counted is false if the report was only forwarded, or was ignored, as when its instance
	// no longer exists.
	Counted bool `json:"counted"`
	// BannedUntil is when the ban of the egress IP for this domain expires.
	BannedUntil time.Time `json:"bannedUntil,omitzero"`
	Proxy       *Endpoint `json:"proxy"` // the proxy to try next, if any
	// Forwarded is true if the session's exit is unknown to this process, which passed the ban
	// on to the gateways. It has no effect unless one of them knows the session.
	Forwarded bool `json:"forwarded,omitempty"`
}
