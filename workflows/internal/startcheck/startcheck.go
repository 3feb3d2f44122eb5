// Package startcheck lets a new Proxy or Pool run refuse its spec without breaking the replay of older runs.
package startcheck

import "go.temporal.io/sdk/workflow"

// The version marker of a run whose spec package speccheck refused. A stricter check needs no new
// change ID: a run that passed an earlier check has no marker, so its replay gets the default version.
const (
	changeID       = "admission"
	versionRefused = 1
)

// Refuse returns refusal, an error of package speccheck, unless the run is replayed from a release
// that accepted its spec. Only a run that then fails records the marker.
func Refuse(ctx workflow.Context, refusal error) error {
	if refusal != nil && workflow.GetVersion(ctx, changeID, workflow.DefaultVersion, versionRefused) == versionRefused {
		return refusal
	}
	return nil
}
