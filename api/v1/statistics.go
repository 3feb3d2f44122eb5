package v1

import "time"

// Statistics is the traffic that one gateway process has carried.
type Statistics struct {
	Since time.Time `json:"since"` // when counting began
	// Token is set if every figure covers only the traffic of this token.
	Token  string        `json:"token,omitempty"`
	Total  Traffic       `json:"total"`
	Sites  []SiteTraffic `json:"sites"`
	Exits  []Traffic     `json:"exits"`
	Tokens []Traffic     `json:"tokens"`
	// SiteCount is the number of selected sites, including those beyond the limit.
	SiteCount int `json:"siteCount"`
	// ForgottenRequests are in Total, but their sites have made room for others.
	ForgottenRequests int64 `json:"forgottenRequests"`
}

// SiteTraffic is the traffic to a site, and through each of its exits.
type SiteTraffic struct {
	Traffic
	Exits []Traffic `json:"exits"`
}

// Traffic describes the requests of a site, an exit or a token. A request is an attempt through an
// exit, a later request in a tunnel, or a request that got no exit.
type Traffic struct {
	Name  string `json:"name,omitempty"`  // a site, an egress IP, a list entry's ID or a token's name
	Proxy string `json:"proxy,omitempty"` // namespace/name, for an exit of the fleet

	Requests int64 `json:"requests"`
	// Failures counts requests by cause: denied, rateLimited, siteError, exitError or notSent.
	Failures map[string]int64 `json:"failures"`
	// Cause is the most frequent among the latest failures, if any is recent.
	Cause string `json:"cause,omitempty"`
	// RecentRequests and RecentFailures cover the last 10 minutes in steps of 30 seconds, oldest first.
	RecentRequests []int64 `json:"recentRequests"`
	RecentFailures []int64 `json:"recentFailures"`
	// FailingSince is when the current run of failures began, if there is one.
	FailingSince time.Time `json:"failingSince,omitzero"`

	// The latency of the latest responses. Both are 0 if there was none.
	MedianSeconds float64 `json:"medianSeconds,omitempty"`
	P95Seconds    float64 `json:"p95Seconds,omitempty"`

	SentBytes     int64 `json:"sentBytes"`
	ReceivedBytes int64 `json:"receivedBytes"`
	// Cost is an estimate by currency. It leaves out UnpricedBytes, whose price is unknown.
	Cost          map[string]float64 `json:"cost"`
	UnpricedBytes int64              `json:"unpricedBytes"`
}
