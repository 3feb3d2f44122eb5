package v1

import "time"

// Statistics is the traffic that the gateways have carried.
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
	// SitesOverflowedAt is when a gateway last fetched a robots.txt again, or held a request back, because it had no room
	// within gateway.maxSites. It is absent if that was not in the last 10 minutes.
	SitesOverflowedAt time.Time `json:"sitesOverflowedAt,omitzero"`
	// ProviderBytes splits the bytes of Total by provider. Those of list entries have the key "".
	ProviderBytes map[string]int64 `json:"providerBytes,omitempty"`
	// Ejected are the first of the exits that a gateway has stopped using for every site, because they fail.
	Ejected []ExitState `json:"ejected,omitempty"`
	// History is the traffic of the selected site or proxy, or else that of Total.
	History TrafficHistory `json:"history,omitzero"`
	// Gateways are those that were asked. The figures leave out each one that has an Error.
	Gateways []Gateway `json:"gateways,omitempty"`
	// Budgets has every budget. If Token is set, it has only that token's, and those that stop a provider which the
	// token may use.
	Budgets []Budget   `json:"budgets,omitempty"`
	Limits  SiteLimits `json:"limits,omitzero"`
	// UnreachablePeers are the gateways with which another one should share limits, but cannot.
	UnreachablePeers []Gateway `json:"unreachablePeers,omitempty"`
	Signing          Signing   `json:"signing,omitzero"`
	// Rejections are the recent requests that a gateway turned away without counting them for a site, the most
	// frequent first.
	Rejections []Rejection `json:"rejections,omitempty"`
	// Unenforced is the recent traffic that passed where a limit of its site could not be enforced, the latest first.
	Unenforced []UnenforcedTraffic `json:"unenforced,omitempty"`
	// ListEntries are the first entries of the list of upstreams that the token may use, beginning with those that are
	// not in use. ListEntryCount includes those beyond the limit.
	ListEntries    []ExitState `json:"listEntries,omitempty"`
	ListEntryCount int         `json:"listEntryCount,omitempty"`
}

// Rejection is the requests of one client that a gateway turned away for one reason in the last 10 minutes, such as a
// wrong password.
type Rejection struct {
	Client string `json:"client"`          // its IP address
	Token  string `json:"token,omitempty"` // its name; empty unless the login was accepted
	// Error says what was wrong, and after "; " what to do about it.
	Error  string    `json:"error"`
	Count  int64     `json:"count"`
	LastAt time.Time `json:"lastAt"`
}

// Gateway is one gateway process of an installation.
type Gateway struct {
	Name  string `json:"name"`            // its host:port
	Error string `json:"error,omitempty"` // why it did not answer
}

// TrafficHistory is the traffic of the last 24 hours.
type TrafficHistory struct {
	StepSeconds int `json:"stepSeconds"`
	// Points has the steps with traffic, oldest first. The last may still be being counted.
	Points []TrafficPoint `json:"points"`
}

// TrafficPoint is the traffic of one step.
type TrafficPoint struct {
	At       time.Time `json:"at"` // when the step began; a multiple of its length
	Requests int64     `json:"requests"`
	Failures int64     `json:"failures"`
	Bytes    int64     `json:"bytes"` // in both directions
}

// SiteTraffic is the traffic to a site, and through each of its exits.
type SiteTraffic struct {
	Traffic
	Exits []Traffic `json:"exits"`

	// Share is the largest part that the site has in the recent requests and refusals of one token or run, up to 1. It
	// is 0 if that is not known.
	Share float64 `json:"share,omitempty"`
	// PausedUntil is set while the gateway holds back the site's requests, because the site asked for a pause or
	// answered with server errors.
	PausedUntil time.Time `json:"pausedUntil,omitzero"`
	// PausedAfterErrors is set with PausedUntil if the cause is a status from 500 to 504 without Retry-After.
	PausedAfterErrors bool `json:"pausedAfterErrors,omitempty"`
	// Slowdown is set while the site's refusals or its response time keep it well below its usual rate, unless that has
	// only just begun.
	Slowdown *Slowdown `json:"slowdown,omitempty"`
	// Rate is the requests a second that were sent to the site in about the last minute.
	Rate float64 `json:"rate,omitempty"`
	// RateLimit is the requests a second that the strictest of the site's limits allows now. 0 is no limit.
	RateLimit float64 `json:"rateLimit,omitempty"`
	// RateLimitSource says which limit that is.
	RateLimitSource RateSource `json:"rateLimitSource,omitempty"`
	// RateLimitParent is set if RateLimit is that of a parent domain, whose other hosts count toward it too.
	RateLimitParent string `json:"rateLimitParent,omitempty"`
	// AssetRateLimit is the rule's assetRate, if it has one. The images, scripts, styles and fonts of pages then count
	// toward that, in place of the rule's rate. A Crawl-delay and a slowdown still cover them.
	AssetRateLimit float64 `json:"assetRateLimit,omitempty"`
	// SubdomainRates has the subdomains that keep a lower rate within the site's, sorted by domain.
	SubdomainRates []SubdomainRate `json:"subdomainRates,omitempty"`
	// RateLimitShared is set if the gateways keep RateLimit together, instead of each keeping a part of it.
	RateLimitShared bool `json:"rateLimitShared,omitempty"`
	// ExitStates has every exit that the token may use. It is set only if the query selects this site.
	ExitStates []ExitState `json:"exitStates,omitempty"`

	// Denied is set if a rule refuses the site.
	Denied bool `json:"denied,omitempty"`
	// ExitSelector is the exits of the site's rule, such as "pool-fixed".
	ExitSelector string `json:"exitSelector,omitempty"`
	Signed       bool   `json:"signed,omitempty"` // the site's rule has sign
	// Robots has up to 10 of the site's robots.txt files that the gateway obeys, the strictest first.
	Robots []RobotsFile `json:"robots,omitempty"`
	// Unenforced has the site's limits that could not be enforced on some of its recent traffic.
	Unenforced []Limit `json:"unenforced,omitempty"`
}

// Slowdown is the lower pace that a gateway keeps at a site because of its refusals, or because it is slow to answer.
// Of several gateways, it is that of the slowest.
type Slowdown struct {
	SpacingSeconds float64 `json:"spacingSeconds"` // between two requests
	// UsualSpacingSeconds is what the site's rule and its Crawl-delay ask for. It is 0 if there is neither.
	UsualSpacingSeconds float64   `json:"usualSpacingSeconds,omitempty"`
	Since               time.Time `json:"since,omitzero"`
	// Status is that of the latest refusal. It is 0 if that is unknown, as after a client's report.
	Status int `json:"status,omitempty"`
	// ResponseSeconds is the site's usual time to the first byte. It is set only if that is the cause.
	ResponseSeconds float64 `json:"responseSeconds,omitempty"`
}

// ExitState says whether the gateway uses an exit for a site.
type ExitState struct {
	Name  string `json:"name"`            // as in Traffic; empty for a proxy that has no address yet
	Proxy string `json:"proxy,omitempty"` // namespace/name, for an exit of the fleet
	// Address is a list entry's host:port. It is absent if Statistics.Token is set.
	Address string `json:"address,omitempty"`
	// Reason is one word such as "banned" or "ejected", and empty if the exit is in use.
	Reason string `json:"reason,omitempty"`
	// Message explains Reason in a short phrase, without the time.
	Message string `json:"message,omitempty"`
	// Until is when the reason ends by itself, if that is known.
	Until time.Time `json:"until,omitzero"`
}

// SiteSelector names a site.
type SiteSelector struct {
	Site string `json:"site"` // any of its hosts
}

// Unpaused is the response to a request to lift a site's pause.
type Unpaused struct {
	Site string `json:"site"`
	// PausedUntil is when the lifted pause would have ended. It is zero if the site was not paused.
	PausedUntil time.Time `json:"pausedUntil,omitzero"`
	// Exits counts the exits whose own pause for the site was lifted.
	Exits int `json:"exits"`
	// SpacingSeconds is the time between requests under the slowdown that was ended. It is 0 if the site had none.
	SpacingSeconds float64 `json:"spacingSeconds,omitempty"`
	// SlowedExits counts the exits whose own slowdown for the site was ended.
	SlowedExits int `json:"slowedExits,omitempty"`
	// Gateways are those that were asked. One that has an Error may still keep the pause.
	Gateways []Gateway `json:"gateways,omitempty"`
}

// Traffic describes the requests of a site, an exit or a token. A request is an attempt through an
// exit, a later request in a tunnel, or a request that got no exit.
type Traffic struct {
	Name  string `json:"name,omitempty"`  // a site, an egress IP, a list entry's ID or a token's name
	Proxy string `json:"proxy,omitempty"` // namespace/name, for an exit of the fleet
	// Address is a list entry's host:port. It is absent if Statistics.Token is set.
	Address string `json:"address,omitempty"`

	Requests int64 `json:"requests"`
	// Failures counts requests by cause: denied, rateLimited, siteError, exitError, notSent or canceled.
	Failures map[string]int64 `json:"failures"`
	// Statuses counts the site's responses by their status, such as "200". A tunnel hides most of its own.
	Statuses map[string]int64 `json:"statuses,omitempty"`
	// Cause is the most frequent among the latest failures, if any is recent.
	Cause string `json:"cause,omitempty"`
	// RecentRequests and RecentFailures cover the last 10 minutes in steps of 30 seconds, oldest first.
	RecentRequests []int64 `json:"recentRequests"`
	RecentFailures []int64 `json:"recentFailures"`
	// RecentBytes has the bytes of both directions in the same steps. Only a total or a site has it.
	RecentBytes []int64 `json:"recentBytes,omitempty"`
	// RecentLosses covers the last 10 minutes. Only a token has it.
	RecentLosses Losses `json:"recentLosses,omitzero"`
	// HiddenAt is when a tunnel was last in use. The gateway cannot see whether the requests in one fail.
	HiddenAt time.Time `json:"hiddenAt,omitzero"`
	// UncountedAt is when a tunnel that may carry HTTP/2 was last in use. Its requests cannot be counted, so if this is
	// set, there may have been more than Requests.
	UncountedAt time.Time `json:"uncountedAt,omitzero"`
	// FailingSince is when the current run of failures began, if there is one.
	FailingSince time.Time `json:"failingSince,omitzero"`

	// Refusals counts what a rule did not allow. A refusal is neither a request nor a failure.
	Refusals map[Rule]int64 `json:"refusals,omitempty"`
	// LastRefusals has the time of each rule's latest refusal, if that was in the last 10 minutes.
	LastRefusals map[Rule]time.Time `json:"lastRefusals,omitempty"`

	// The latency of the latest responses. Both are 0 if there was none.
	MedianSeconds float64 `json:"medianSeconds,omitempty"`
	P95Seconds    float64 `json:"p95Seconds,omitempty"`

	SentBytes     int64 `json:"sentBytes"`
	ReceivedBytes int64 `json:"receivedBytes"`
	// Cost is an estimate by currency. It leaves out UnpricedBytes, whose price is unknown.
	Cost          map[string]float64 `json:"cost"`
	UnpricedBytes int64              `json:"unpricedBytes"`
}

// Losses counts the requests that the fleet itself has kept from their sites. Each request of a client counts once,
// however many attempts it has taken.
type Losses struct {
	// Requests has the lost ones and all others, apart from those that a rule refused or the gateway turned away.
	Requests    int64 `json:"requests"`
	InQueue     int64 `json:"inQueue"`     // given up while they waited for a turn
	WithoutExit int64 `json:"withoutExit"` // no exit was working
}
