package runlink

// Page is what one request has got for a page that the command has asked for.
//
// A worker only reports these. The run adds them up, because a retry may go through the worker's successor.
type Page struct {
	// ID is the same for the tries of one page.
	ID uint64 `json:"id"`
	// IsShared is set if other pages may have the same ID: the request's URL or its body is unknown.
	IsShared bool `json:"shared,omitempty"`
	// Miss is empty if the request has got a whole answer. The fields below are then empty too.
	Miss Miss `json:"miss,omitempty"`
	// IsPending is set if the request is still under way. Miss is then what holds if the worker dies.
	IsPending bool `json:"pending,omitempty"`

	URL    string `json:"url,omitempty"` // empty for a tunnel
	Method string `json:"method,omitempty"`
	Site   string `json:"site,omitempty"`
	Status int    `json:"status,omitempty"` // of the site's response, if one has begun
}

// Miss is why a request has got no whole answer. Its values are part of the files of "egressfleet run".
type Miss string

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
	MissedUnreachable   Miss = "unreachable"
	MissedWithoutRobots Miss = "robotsUnreadable"
	MissedUnanswered    Miss = "noResponse"
	MissedBrokenOff     Miss = "brokenOff"
	MissedGivenUp       Miss = "givenUp" // by the crawler, for reasons of its own
	MissedUnsent        Miss = "unsent"  // the command was asked to end
	MissedRefused       Miss = "refused" // as malformed or private, or by a rule with exits
)

// IsByFleet reports whether the page is missing because of the fleet.
func (m Miss) IsByFleet() bool {
	return m.IsInWait() || m == MissedOverBudget || m == MissedByCut
}

// IsInWait reports whether the request was given up while it waited in the gateway.
func (m Miss) IsInWait() bool {
	return m == MissedInQueue || m == MissedInPause || m == MissedWithoutExit
}
