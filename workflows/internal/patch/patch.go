// Package patch changes a workflow's behaviour in the middle of a run, as soon as a worker that has
// the change takes over. A run's version, by contrast, is fixed until it continues as new.
package patch

import (
	"strconv"

	"go.temporal.io/sdk/workflow"
)

// Patch is one change in one run. The zero value is ready to use.
type Patch struct{ skipped int }

// Applies reports whether the change named id is in effect. It is false only while replaying what an
// older worker did. From its first true result, which records a marker, it stays true.
//
// The SDK caches the version of a change ID, so each check that finds no marker moves on to another.
func (p *Patch) Applies(ctx workflow.Context, id string) bool {
	if workflow.GetVersion(ctx, id+"-"+strconv.Itoa(p.skipped+1), workflow.DefaultVersion, 1) != workflow.DefaultVersion {
		return true
	}
	p.skipped++
	return false
}
