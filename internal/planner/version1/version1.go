// Package version1 is the planner of Pool workflow version 1, which did not record its plans. It
// exists only to replay those runs, faults included: never change its decisions.
package version1

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"

	"github.com/egressfleet/egressfleet/internal/planner"
)

// The stored types and values that have the same meaning in every version.
type (
	Assignment  = planner.Assignment
	Cause       = planner.Cause
	Changes     = planner.Changes
	Observation = planner.Observation
	Plan        = planner.Plan
	Release     = planner.Release
	Report      = planner.Report
	Revision    = planner.Revision
	Spending    = planner.Spending
)

// See the constants of package planner.
const (
	MaxBatch = 250

	Unobserved = planner.Unobserved
	Starting   = planner.Starting
	Failing    = planner.Failing
	Ready      = planner.Ready
	Unhealthy  = planner.Unhealthy
	Held       = planner.Held
	Deleting   = planner.Deleting

	CauseTemplate   = planner.CauseTemplate
	CauseRotate     = planner.CauseRotate
	CauseAge        = planner.CauseAge
	CauseRetiring   = planner.CauseRetiring
	CauseExit       = planner.CauseExit
	CauseRebalance  = planner.CauseRebalance
	CauseFailed     = planner.CauseFailed
	CauseScaledDown = planner.CauseScaledDown
)

// Next is planner.Next as version 1 decided it. Like a worker of that version, it drops the fields
// of the state that were added later.
func Next(s planner.State, t planner.Target, changes Changes, now time.Time) (planner.State, Plan) {
	after, plan := next(convert[State](s), target{t}, changes, now)
	return convert[planner.State](after), plan
}

// convert cannot fail, because both types are stored as JSON and agree on their common fields.
func convert[To, From State | planner.State](from From) (to To) {
	raw, _ := json.Marshal(from) // cannot fail
	_ = json.Unmarshal(raw, &to)
	return to
}

func hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return base64.RawURLEncoding.EncodeToString(sum[:6])
}
