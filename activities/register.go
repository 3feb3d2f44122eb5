// Package activities registers activities and provides the options that workflows call them
// with. The activities themselves are in one subpackage per concern.
//
// Their method names and the JSON of their inputs and results are stored in workflow history.
// Fields may be added, but nothing may be renamed or retyped.
package activities

import (
	"go.temporal.io/sdk/worker"

	"github.com/egressfleet/egressfleet/activities/instance"
)

// Register registers the exported methods of instances and of each struct in more.
func Register(r worker.ActivityRegistry, instances *instance.Activities, more ...any) {
	r.RegisterActivity(instances)
	for _, acts := range more {
		r.RegisterActivity(acts)
	}
}
