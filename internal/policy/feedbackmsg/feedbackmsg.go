// Package feedbackmsg defines the messages of the feedback workflow. Their JSON is stored.
package feedbackmsg

import (
	"time"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// MaxBatch is the most reports and bans in a Batch. It keeps the payload below 200 KiB with the
// longest names.
const MaxBatch = 250

// Batch holds the reports that an API process received since its last signal. It is stored in
// history: add fields, but never rename or retype them.
type Batch struct {
	Policy  Policy   `json:"policy"` // the sender's settings; the latest batch wins
	Reports []Report `json:"reports,omitempty"`
	// Bans is separate from Reports, because an older worker would count them against a proxy.
	// No command depends on it, so it needs no workflow version.
	Bans []Ban `json:"bans,omitempty"`
	// The sender of Lifts looks for them in a Snapshot, and repeats those that are missing.
	Lifts []Lift `json:"lifts,omitempty"`
}

// Lift ends a ban, and overrides the reports about it that were made up to At.
type Lift struct {
	Domain string    `json:"domain"`
	Key    string    `json:"key"`
	At     time.Time `json:"at"`
	// Through is the latest expiry that those reports can have caused, in Unix seconds.
	Through int64 `json:"through"`
	// Proxies have the egress IP, as namespace/name. The ban stops counting against them.
	Proxies []string `json:"proxies,omitempty"`
}

// Ban is an entry for the ban list that counts toward no hold or replacement.
type Ban struct {
	Owner  string `json:"owner"` // charged for the storage, like a report's namespace
	Domain string `json:"domain"`
	// Key is an egress IP, the ID of a proxy list entry, or SESSION@TIME for a gateway session
	// whose exit is unknown. Only the latest TIME of a session is stored.
	Key string    `json:"key"`
	At  time.Time `json:"at"`
}

// Report is a client's complaint about an instance. Applying it is idempotent.
type Report struct {
	Provider  string        `json:"provider"`
	Namespace string        `json:"namespace"`
	Name      string        `json:"name"`
	UID       string        `json:"uid"`
	CreatedAt time.Time     `json:"madeAt,omitzero"` // creation time of the instance
	EgressIP  string        `json:"egressIP"`
	Domain    string        `json:"domain"` // lower case, ASCII
	Kind      v1.ReportKind `json:"kind"`
	At        time.Time     `json:"at"`
}

// Policy configures the response to reports.
type Policy struct {
	BanFor  time.Duration `json:"banFor"`  // how long an egress IP is excluded for a domain
	Window  time.Duration `json:"window"`  // how long a report counts against a proxy
	Replace int           `json:"replace"` // banning domains that trigger a replacement; 0 disables
	Hold    int           `json:"hold"`    // slow domains that trigger a hold; 0 disables
	HoldFor time.Duration `json:"holdFor"` // how long a hold lasts
	Budget  int           `json:"budget"`  // holds and replacements per provider and hour
	Floor   int           `json:"floor"`   // percent of a provider's proxies that stay usable
}

// Snapshot is the result of QueryBans.
type Snapshot struct {
	// Revision changes whenever the bans do. Bans is omitted if the caller already has it.
	Revision int64 `json:"revision"`
	// Bans holds Unix expiry times by domain and egress IP, or another Ban.Key.
	Bans map[string]map[string]int64 `json:"bans,omitempty"`
	// Dropped counts the bans evicted before they expired.
	Dropped int64 `json:"dropped,omitempty"`
	// Lifts holds the times of recent lifts in Unix nanoseconds. It is keyed and omitted like Bans.
	Lifts map[string]map[string]int64 `json:"lifts,omitempty"`
	// Losses is set by a client, not by the workflow. It rises each time that the client finds the workflow terminated,
	// reset or deleted, after which the caller should report the bans that it knows again.
	Losses int64 `json:"-"`
}
