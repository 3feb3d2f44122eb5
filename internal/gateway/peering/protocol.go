package peering

import (
	"time"

	"github.com/egressfleet/egressfleet/internal/gateway/pacing"
	"github.com/egressfleet/egressfleet/internal/policy/sitenews"
	"github.com/egressfleet/egressfleet/internal/policy/usage"
)

// Gateways of different releases meet during an update, so these names and the fields below must keep their meaning.
const (
	// pathPrefix is under /v1/, because a gateway's port treats any other path as a proxy request.
	pathPrefix   = "/v1/peer/"
	greetPath    = pathPrefix + "greet"    // returns a greeting
	exchangePath = pathPrefix + "exchange" // takes and returns an exchange
	reservePath  = pathPrefix + "reserve"  // takes a pacing.Claim, and returns a booking
	pacesPath    = pathPrefix + "paces"    // takes and returns paces

	secretHeader = "Egressfleet-Peer-Secret" //nolint:gosec // the name of a header
	// calleeHeader has the ID that the caller expects. What it sends depends on what that process already has.
	calleeHeader = "Egressfleet-Peer-Callee"
)

const (
	maxCounts   = 5000 // in one message; the rest follow in the next
	maxFacts    = 2000 // likewise
	maxPaces    = 500  // likewise
	maxGateways = 256
)

type greeting struct {
	ID string `json:"id"`
}

type exchange struct {
	Counts usage.Record `json:"counts,omitempty"`
	// Complete says that the receiver now has all the sender's counts, which include those of earlier processes.
	Complete bool `json:"complete,omitempty"`
	// Leaving is set by a caller that can no longer be called.
	Leaving bool `json:"leaving,omitempty"`
	// Introduces has, in an answer, the IDs of such callers.
	Introduces []string `json:"introduces,omitempty"`
	News       news     `json:"news"`
}

func (e exchange) isTooLarge() bool {
	return len(e.News.Facts) > maxFacts || len(e.Counts) > maxCounts
}

// news carries pauses, unpauses, bans and lifts.
type news struct {
	// Heard is, in a call, how far the caller has read the callee's log.
	Heard sitenews.Position `json:"heard,omitempty"`
	Facts []sitenews.Told   `json:"facts,omitempty"`
	// Through is the position in the sender's log after Facts.
	Through sitenews.Position `json:"through,omitempty"`
}

// paces carries slowdowns and response times.
type paces struct {
	News pacing.News `json:"news"`
	// Through is the position among the sender's changes after News.
	Through pacing.Position `json:"through,omitempty"`
	// Asks is set in a call whose answer should have the callee's changes after Heard.
	Asks  bool            `json:"asks,omitempty"`
	Heard pacing.Position `json:"heard,omitempty"`
}

type booking struct {
	Wait   time.Duration `json:"wait"`
	Booked bool          `json:"booked"`
}
