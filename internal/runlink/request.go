package runlink

import v1 "github.com/egressfleet/egressfleet/api/v1"

// Request is what one request of the command has got, however many attempts that has taken.
//
// A worker only reports these. The run adds them up, because a retry may go through the worker's successor.
type Request struct {
	// ID is the same for the tries of one page. It is random if a retry could not be recognised, as for a tunnel.
	ID uint64 `json:"id"`
	// Began tells a retry from an earlier try, in microseconds since 1970. Requests can end in another order.
	Began int64  `json:"began"`
	Host  string `json:"host,omitempty"`
	// IsNoPage is set if the crawl is whole without an answer, as for robots.txt or for an image in a browser.
	IsNoPage bool `json:"noPage,omitempty"`

	// Loss is zero if a site has answered the request. The fields below are then zero too.
	Loss
	// IsPending is set if the request is still under way. Loss is then what holds if the worker dies.
	IsPending bool `json:"pending,omitempty"`
	// WasCountedServed is set for a tunnel that was reported as answered when it opened.
	WasCountedServed bool `json:"wasServed,omitempty"`
	// IsUnique is set if ID is random.
	IsUnique bool `json:"unique,omitempty"`

	Purpose Purpose `json:"purpose,omitempty"`
	URL     string  `json:"url,omitempty"` // empty for a tunnel, and for a part of a page
	Method  string  `json:"method,omitempty"`
	Site    string  `json:"site,omitempty"`
	Status  int     `json:"status,omitempty"` // of the site's response, if one has begun
	// TLSError is the error, with its fix, of the gateway's handshake with the site.
	TLSError string `json:"tlsError,omitempty"`
}

// Purpose is what a request is for.
type Purpose string

// The purposes.
const (
	ForPage       Purpose = "" // or anything else that is not below, such as a tunnel
	ForUpload     Purpose = "upload"
	ForScript     Purpose = "script" // of a page in a browser
	ForOtherAsset Purpose = "asset"
	ForBrowser    Purpose = "browser" // itself; the command has not asked for it, so it is not reported
)

// Loss is why no site has answered a request. The fields after Miss are only for advice.
type Loss struct {
	Miss Miss    `json:"miss,omitempty"`
	Rule v1.Rule `json:"rule,omitempty"` // that has refused the request
	// IsPrivate is set if the filter for private addresses has refused it.
	IsPrivate bool `json:"private,omitempty"`
	// Unreached is a proxyerr.Unreached. With MissedWithoutExit, either the host was down or the exits' own network, and
	// nothing has shown which.
	Unreached string `json:"unreached,omitempty"`

	// Queue is where the request was given up. The fields below describe that wait.
	Queue Queue `json:"queue,omitempty"`
	// IsLate is set if the request was sent, but only after the wait had taken most of its client's time.
	IsLate bool `json:"late,omitempty"`
	// ErrorStatus is set if server errors have caused the pause or the slowdown, and not the site's wish.
	ErrorStatus int `json:"errorStatus,omitempty"`
	// SpacingSeconds is the time between two turns at the site, or 0 if nothing spaces them out.
	SpacingSeconds float64 `json:"spacingSeconds,omitempty"`
	// TimeoutSeconds is the least that the client would have had to wait, or 0 if that is unknown.
	TimeoutSeconds float64 `json:"timeoutSeconds,omitempty"`
}

// Miss is the cause of a Loss. Its values are part of the files of "egressfleet run".
type Miss string

// MissedByRule is the only Miss that leaves no page missing. The site or the owner has taken the URL out of the crawl.
const MissedByRule Miss = "rule"

// The fleet has cost the page.
const (
	MissedInQueue     Miss = "queue"
	MissedInPause     Miss = "pause"
	MissedWithoutExit Miss = "noExit"
	MissedOverBudget  Miss = "budget"
	MissedByCut       Miss = "cut" // an exit or the gateway has gone away, or has closed the request's connection
)

// The site, the crawler or its owner has cost the page.
const (
	MissedByServerError Miss = "serverError"
	MissedByRateLimit   Miss = "rateLimited"
	MissedByBan         Miss = "banned"
	MissedByDenial      Miss = "denied"
	MissedUnreachable   Miss = "unreachable"
	MissedWithoutRobots Miss = "robotsUnreadable"
	MissedUnanswered    Miss = "noResponse"
	MissedBrokenOff     Miss = "brokenOff"
	MissedGivenUp       Miss = "givenUp" // by the crawler, soon and outside our queues
	MissedUnsent        Miss = "unsent"  // the command was asked to end
	MissedRefused       Miss = "refused" // as malformed or private, by a rule with exits, or as an upload by robots.txt
	// MissedUnasked is an intercepted tunnel without a request. Clients open spare ones, so it stands for a page only
	// at a host that has got no request at all.
	MissedUnasked Miss = "noRequest"
)

// IsByFleet reports whether the page is missing because of the fleet.
func (m Miss) IsByFleet() bool {
	return m.IsInWait() || m == MissedOverBudget || m == MissedByCut
}

// IsInWait reports whether the request was given up while it waited in the gateway.
func (m Miss) IsInWait() bool {
	return m == MissedInQueue || m == MissedInPause || m == MissedWithoutExit
}

// Queue is what a request has waited for in the gateway. Its values are part of the summary's failingHosts.
type Queue string

// The queues.
const (
	QueueOfRate         Queue = "rate" // or of a rule's concurrency
	QueueOfAssetRate    Queue = "assetRate"
	QueueOfCrawlDelay   Queue = "crawlDelay"
	QueueOfPause        Queue = "pause"
	QueueOfSlowdown     Queue = "slowdown"     // after a pause
	QueueOfResponseTime Queue = "responseTime" // which has lowered the site's rate
	QueueOfConnections  Queue = "connections"
	QueueOfExit         Queue = "noExit"
)

// ExcuseWaits is for the traffic of a command that was asked to end. What it has given up in the gateway is unsent.
func (t *Traffic) ExcuseWaits() {
	for i, r := range t.Requests {
		if r.Miss.IsInWait() && !r.IsLate {
			t.Requests[i].Loss = Loss{Miss: MissedUnsent}
		}
	}
}
