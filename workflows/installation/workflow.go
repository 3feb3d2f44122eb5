// Package installation implements the installation record, a workflow that starts once and never
// completes. Its start time dates the database. A missing owner proves that an instance is an
// orphan only if the instance is newer than the record.
package installation

import (
	"fmt"
	"strings"
	"time"

	"go.temporal.io/sdk/temporal"
	"go.temporal.io/sdk/workflow"

	v1 "github.com/egressfleet/egressfleet/api/v1"
)

// Names stored in Temporal. Changing one loses the record.
const (
	WorkflowType = "Installation"
	idPrefix     = "installation/"
	errInvalid   = "InvalidInput"
)

// WorkflowID returns the ID of an installation's record.
func WorkflowID(installation string) string { return idPrefix + installation }

// NameOf is the inverse of WorkflowID.
func NameOf(workflowID string) (string, error) {
	name, ok := strings.CutPrefix(workflowID, idPrefix)
	if !ok || !v1.IsName(name) {
		return "", fmt.Errorf("workflow ID: %q is not %s<installation>, a DNS label", workflowID, idPrefix)
	}
	return name, nil
}

// Run blocks until it is cancelled. It never continues as new, which would reset its start time.
func Run(ctx workflow.Context) error {
	info := workflow.GetInfo(ctx)
	name, err := NameOf(info.WorkflowExecution.ID)
	if err != nil {
		return temporal.NewNonRetryableApplicationError(err.Error(), errInvalid, nil)
	}
	workflow.SetCurrentDetails(ctx, fmt.Sprintf(
		"Record of installation `%s`, created %s. Leave it running: without it, garbage collection keeps every "+
			"instance whose owner it cannot find.", name, info.WorkflowStartTime.UTC().Format(time.RFC3339)))
	return workflow.Await(ctx, func() bool { return false })
}
